//! Objects without their type, so that an informer's maps and task are compiled once and not for every kind.

use std::any::Any;
use std::fmt::Debug;
use std::sync::Arc;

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

#[allow(clippy::result_large_err, reason = "the error of every call of the client")]
pub(super) fn decode<K: Decode>(object: &wire::Object) -> Result<Erased> {
    Ok(Arc::new(decode_object::<K>(object)?))
}

pub(super) fn typed<K: Decode>(object: Erased) -> Arc<K> {
    let object: Arc<dyn Any + Send + Sync> = object;
    object.downcast().expect("an informer decodes into its own type")
}
