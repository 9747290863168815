//! `KeyCodec`: finds the bytes of a key from any value that is serialized like it.

use std::any::type_name;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::encoding::{Compact, are_alike, decode, explain};
use super::recorder::record;
use super::tree::{Form, Tree};
use crate::call::CallError;
use crate::codec::shape::Probe;
use crate::id::EncodedKey;

/// Encodes keys for code that does not know their type.
#[derive(Debug, Clone, Copy)]
pub struct KeyCodec {
    encode: fn(&Value<'_>) -> Result<EncodedKey, CallError>,
    check: fn(&EncodedKey) -> Result<(), CallError>,
    probe: Option<Probe>,
}

/// A value of any type, as a function that returns its tree.
type Value<'a> = dyn Fn(Form) -> Result<Tree, CallError> + 'a;

impl KeyCodec {
    /// For keys of an unknown type. It uses the form that almost all types get.
    pub const UNTYPED: Self = Self {
        encode: encode_untyped,
        check: |_| Ok(()),
        probe: None,
    };

    /// For keys of the type `K`.
    #[must_use]
    pub const fn of<K: Serialize + DeserializeOwned + Eq>() -> Self {
        Self {
            encode: encode_as::<K>,
            check: check_as::<K>,
            probe: Some(Probe::of::<K>()),
        }
    }

    /// Returns the bytes of the key that is serialized like `value`.
    ///
    /// # Errors
    /// [`CallError::Codec`] or [`CallError::TooLarge`] if no process can have this key.
    pub fn encode(self, value: &impl Serialize) -> Result<EncodedKey, CallError> {
        (self.encode)(&|form| record(value, form))
    }

    /// Checks that some key has these bytes.
    ///
    /// # Errors
    /// [`CallError::Codec`] if the bytes are no key, or if that key now gets other bytes.
    pub fn check(self, bytes: &EncodedKey) -> Result<(), CallError> {
        (self.check)(bytes)
    }

    /// Returns the probe for the shape of the keys, if their type is known.
    #[must_use]
    pub const fn probe(self) -> Option<Probe> {
        self.probe
    }
}

fn check_as<K: Serialize + DeserializeOwned + Eq>(bytes: &EncodedKey) -> Result<(), CallError> {
    let settled = decode::<K>(bytes).and_then(|key| Compact::of(&key)?.settle(&key));
    let problem = match settled {
        Ok((now, _)) if now == *bytes => return Ok(()),
        Ok((now, _)) => format!("is now encoded as {now:?}, so no call reaches it"),
        Err(CallError::Codec(cause)) => format!("is not a `{}`: {cause}", type_name::<K>()),
        Err(other) => format!("is refused: {other}"),
    };
    Err(CallError::Codec(format!("its key {problem}").into()))
}

fn encode_untyped(value: &Value<'_>) -> Result<EncodedKey, CallError> {
    let tree = value(Form::Compact)?;
    let has_gap = !tree.find(Tree::has_gap).is_empty();
    Ok(tree.encode(if has_gap { Form::Named } else { Form::Compact }))
}

fn encode_as<K>(value: &Value<'_>) -> Result<EncodedKey, CallError>
where
    K: Serialize + DeserializeOwned + Eq,
{
    let given = value(Form::Compact)?;
    let bytes = given.encode(Form::Compact);
    for form in [Form::Named, Form::Readable, Form::Compact] {
        let Ok(key) = decode::<K>(&value(form)?.encode(form)) else {
            continue;
        };
        let compact = Compact::of(&key)?;
        let tree = record(&key, Form::Compact)?;
        if !are_alike(&compact.bytes, &bytes) {
            continue;
        }
        if given.find(Tree::is_hidden_some).len() > tree.find(Tree::is_hidden_some).len() {
            return Err(explain(given, Ok(tree), type_name::<K>()));
        }
        let (settled, _copy) = compact.settle(&key)?;
        return Ok(settled);
    }
    // The value is no `K`, but an earlier version of the program may have had such keys.
    encode_untyped(value)
}
