//! Objects without their type, so that an informer's maps and task are compiled once and not for every kind.

use std::any::Any;
use std::fmt::Debug;
use std::sync::Arc;

use balsa_process::panic::{self, Unit};
use balsa_proto::api as wire;

use crate::error::Result;
use crate::object::{Decode, Identity, decode_object};

/// What an informer needs of an object.
pub trait AnyObject: Any + Debug + Send + Sync {
    /// As [`Decode::identity`].
    fn id(&self) -> Identity<'_>;
}

impl<K: Decode> AnyObject for K {
    fn id(&self) -> Identity<'_> {
        self.identity()
    }
}

/// All of one informer have the same type.
pub type Erased = Arc<dyn AnyObject>;

/// Stands for an object that could not be decoded, so that the watch goes on with the others.
#[derive(Debug)]
struct Unreadable(wire::Object);

impl AnyObject for Unreadable {
    fn id(&self) -> Identity<'_> {
        Identity { namespace: &self.0.namespace, name: &self.0.name, uid: "", revision: self.0.revision }
    }
}

pub(super) fn is_unreadable(object: &Erased) -> bool {
    let object: &dyn Any = &**object;
    object.is::<Unreadable>()
}

pub(super) fn decode<K: Decode>(object: &wire::Object) -> Result<Erased> {
    let error = match panic::catch(Unit::Decoder, || decode_object::<K>(object)) {
        Ok(Ok(decoded)) => return Ok(Arc::new(decoded)),
        Ok(Err(error)) => error.to_string(),
        Err(panic) => panic.to_string(),
    };
    tracing::error!(
        kind = object.kind,
        namespace = object.namespace,
        name = object.name,
        error,
        "cannot decode an object, skipping"
    );
    Ok(Arc::new(Unreadable(object.clone())))
}

pub(super) fn typed<K: Decode>(object: Erased) -> Arc<K> {
    let object: Arc<dyn Any + Send + Sync> = object;
    object.downcast().expect("an informer decodes into its own type")
}
