//! `NodeLocal`: a value that can't be sent to another node.

use std::ops::{Deref, DerefMut};

use serde::de::Error as _;
use serde::ser::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::scope::mark_local_only;

/// Wraps a part of a message that can't leave its node, such as a channel or a closure.
///
/// The wrapper implements [`Wire`](super::Wire), so a message type can contain such values. Sending
/// the message to another node fails with [`CallError::LocalOnly`](crate::CallError::LocalOnly).
///
/// To make a whole message type local-only, derive `noex::gen_server::LocalMessage` instead.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[expect(clippy::exhaustive_structs, reason = "a transparent wrapper")]
pub struct NodeLocal<T>(pub T);

impl<T> Deref for NodeLocal<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

impl<T> DerefMut for NodeLocal<T> {
    fn deref_mut(&mut self) -> &mut T {
        &mut self.0
    }
}

impl<T> Serialize for NodeLocal<T> {
    fn serialize<S: Serializer>(&self, _serializer: S) -> Result<S::Ok, S::Error> {
        mark_local_only();
        Err(S::Error::custom("a `NodeLocal` value can't leave its node"))
    }
}

impl<'de, T> Deserialize<'de> for NodeLocal<T> {
    fn deserialize<D: Deserializer<'de>>(_deserializer: D) -> Result<Self, D::Error> {
        Err(D::Error::custom(
            "a `NodeLocal` value can't come from another node",
        ))
    }
}
