//! Objects of custom resources between the version that they are stored in and the one that was asked for.

use std::sync::Arc;

use balsa_api::apiextensions::CustomKind;
use balsa_api::kind::Kind as _;
use balsa_api::status::ApiResult;
use serde_json::Value;

use super::convert::Converter;
use super::Kinds;
use crate::watch_cache::object::Object;

/// Objects converted in one go, and their bytes: a webhook gets them as one review.
const BATCH: usize = 500;
const BATCH_BYTES: usize = 1 << 20;

/// How a reader of a custom resource sees objects.
#[derive(Clone)]
pub struct Lens {
    /// The version asked for.
    pub kind: Arc<CustomKind>,
    /// Converts.
    pub converter: Arc<Converter>,
    /// Says when the version is no longer what it was.
    pub kinds: Arc<Kinds>,
}

/// Shows stored objects in a version; what was shown before is remembered beside the object.
pub async fn show(converter: &Converter, kind: &CustomKind, objects: &[Arc<Object>]) -> ApiResult<Vec<Arc<Object>>> {
    let mut out: Vec<Option<Arc<Object>>> = objects.iter().map(|object| object.shown(kind.serial)).collect();
    let missing: Vec<usize> = (0..out.len()).filter(|index| out[*index].is_none()).collect();
    for part in batches(&missing, |index| objects[*index].json.len()) {
        let values: Vec<Value> = part.iter().map(|index| objects[*index].value()).collect();
        let shown = show_values(converter, kind, values).await?;
        for (index, value) in part.iter().zip(shown) {
            let object = &objects[*index];
            let view = Object::from_value(kind, &value, object.revision);
            out[*index] = Some(object.remember(kind.serial, view));
        }
    }
    Ok(out.into_iter().flatten().collect())
}

/// Cuts a list into parts of bounded length and size. Pure.
fn batches<T>(all: &[T], size: impl Fn(&T) -> usize) -> Vec<&[T]> {
    let (mut parts, mut start, mut bytes) = (Vec::new(), 0, 0);
    for (at, one) in all.iter().enumerate() {
        let more = size(one);
        if at > start && (at - start == BATCH || bytes + more > BATCH_BYTES) {
            parts.push(&all[start..at]);
            (start, bytes) = (at, 0);
        }
        bytes += more;
    }
    if start < all.len() {
        parts.push(&all[start..]);
    }
    parts
}

/// Converts stored values to the served version.
pub async fn show_values(converter: &Converter, kind: &CustomKind, values: Vec<Value>) -> ApiResult<Vec<Value>> {
    let mut shown = converter.convert(kind, values, &kind.gvk().api_version()).await?;
    shown.iter_mut().for_each(|value| kind.show(value));
    Ok(shown)
}

impl Lens {
    /// Shows stored objects.
    pub async fn show(&self, objects: &[Arc<Object>]) -> ApiResult<Vec<Arc<Object>>> {
        show(&self.converter, &self.kind, objects).await
    }

    /// Whether the version is no longer served as it was.
    pub fn is_stale(&self) -> bool {
        !self.kinds.is_current(&self.kind)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_are_bounded() {
        let lengths = |all: &[usize]| batches(all, |size| *size).iter().map(|part| part.len()).collect::<Vec<_>>();
        assert_eq!(lengths(&[1; 1200]), [500, 500, 200]);
        assert_eq!(lengths(&[BATCH_BYTES, 1, BATCH_BYTES - 1, 5]), [1, 2, 1]);
        assert!(lengths(&[]).is_empty());
    }
}
