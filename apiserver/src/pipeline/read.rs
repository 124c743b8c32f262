//! Getting one object.

use std::sync::Arc;

use balsa_api::status::{ApiError, ApiResult};

use super::Api;
use crate::request::{Found, Target, store_error};
use crate::watch_cache::object::Object;

/// A resourceVersion parameter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Version {
    /// "": the newest.
    Newest,
    /// "0": whatever is at hand.
    Any,
    /// A revision.
    At(u64),
}

impl Version {
    /// Parses the parameter; 400 for anything but a number.
    pub fn parse(text: &str) -> ApiResult<Self> {
        match text {
            "" => Ok(Self::Newest),
            "0" => Ok(Self::Any),
            number => number.parse().map(Self::At).map_err(|_| {
                ApiError::bad_request(format!(
                    "invalid resource version: resourceVersion: Invalid value: {number:?}: strconv.ParseUint: parsing {number:?}: invalid syntax"
                ))
            }),
        }
    }
}

/// An object that was read.
#[derive(Debug)]
pub enum Seen {
    /// Encoded already, and shared with other readers.
    Cached(Arc<Object>),
    /// From the store.
    Read(Found),
}

impl Seen {
    /// The object decoded.
    pub fn found(self) -> Found {
        match self {
            Self::Cached(object) => Found::new(object.value(), object.revision),
            Self::Read(found) => found,
        }
    }
}

impl Api {
    /// One object.
    pub async fn get(&self, target: Target<'_>, version: Version) -> ApiResult<Found> {
        self.see(target, version).await.map(Seen::found)
    }

    /// One object, without decoding what the cache has encoded.
    pub async fn see(&self, target: Target<'_>, version: Version) -> ApiResult<Seen> {
        let (usable, else_stored) = match version {
            Version::Newest => (self.is_newest().await?, true),
            Version::Any => (self.caches.is_loaded(), true),
            Version::At(revision) => {
                self.wait_until_fresh(revision).await?;
                (true, false)
            }
        };
        let cached = if usable { self.cache(target.kind)?.get(target.namespace, target.name) } else { None };
        if let Some(object) = cached {
            return self.shown(target.kind, object).await.map(Seen::Cached);
        }
        let found = if else_stored { self.fetch(target).await? } else { None };
        found.map(Seen::Read).ok_or_else(|| target.not_found())
    }

    /// Whether the caches hold what the store holds now. The store is asked for its revision only, once for all who
    /// ask at the same time; a reader does not wait for an event that is still under way.
    async fn is_newest(&self) -> ApiResult<bool> {
        let now = self.store.revision().await.map_err(store_error)?;
        Ok(self.caches.is_loaded() && self.caches.progress() >= now)
    }
}
