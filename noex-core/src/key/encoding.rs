//! Chooses the bytes of a key, and decodes them.

use std::any::type_name;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::readings::readings;
use super::recorder::{check, record, refusal};
use super::tree::{Form, Tree};
use crate::call::CallError;
use crate::codec::decode_value;
use crate::id::EncodedKey;

/// How many copies of a key must have the same bytes to show that its order is not random. Two
/// copies of a `HashSet` agree with a probability of little more than one half.
const COPIES: usize = 64;

/// A key in the compact form: MessagePack with structs as arrays. Almost all keys keep these bytes.
#[derive(Debug)]
#[non_exhaustive]
pub struct Compact {
    /// The bytes.
    pub bytes: EncodedKey,
    /// `false` if the key has a part that these bytes may hide, or that may differ between equal
    /// keys.
    pub is_plain: bool,
}

impl Compact {
    /// Encodes `key` in the compact form.
    ///
    /// # Errors
    /// [`CallError::Codec`] if the key can't be serialized or is too deep, [`CallError::TooLarge`]
    /// if it is too large.
    #[inline]
    pub fn of<T: Serialize + ?Sized>(key: &T) -> Result<Self, CallError> {
        let is_plain = check(key)?;
        let bytes = Self::of_scalar(key)?;
        Ok(Self { bytes, is_plain })
    }

    /// Returns the bytes of a key that is known to be a number or a string.
    ///
    /// # Errors
    /// The same as [`of`](Self::of).
    #[inline]
    pub fn of_scalar<T: Serialize + ?Sized>(key: &T) -> Result<EncodedKey, CallError> {
        let mut bytes = EncodedKey::default();
        match rmp_serde::encode::write(&mut bytes.0, key) {
            Ok(()) => within_limit(bytes),
            Err(error) => Err(refusal("", error)),
        }
    }

    /// Returns the final bytes of `key`, which this value was made of, and the copy of the key that
    /// they decode to.
    ///
    /// # Errors
    /// [`CallError::Codec`] if no bytes decode to an equal key, [`CallError::TooLarge`] if they are
    /// too large.
    pub fn settle<K>(&self, key: &K) -> Result<(EncodedKey, K), CallError>
    where
        K: Serialize + DeserializeOwned + Eq,
    {
        if self.is_plain
            && let Ok(copy) = decode_value::<K>(&self.bytes.0)
            && copy == *key
        {
            return Ok((self.bytes.clone(), copy));
        }
        settle_tree(key)
    }
}

/// Decodes a key.
///
/// # Errors
/// [`CallError::Codec`] if the bytes are not a `K`.
pub(crate) fn decode<K: Serialize + DeserializeOwned>(bytes: &EncodedKey) -> Result<K, CallError> {
    let key: K = decode_value(&bytes.0)?;
    let has_these_bytes = |key: &K| Compact::of_scalar(key).is_ok_and(|own| are_alike(&own, bytes));
    if has_these_bytes(&key) {
        return Ok(key);
    }
    let (Ok(typed), Ok(written)) = (record(&key, Form::Compact), decode_value(&bytes.0)) else {
        return Ok(key);
    };
    let read = |tree: Tree| decode_value(&tree.encode(Form::Named).0).ok();
    let mut keys = readings(&typed, &written).into_iter().filter_map(read);
    Ok(keys.find(has_these_bytes).unwrap_or(key))
}

/// Whether two encodings are equal, except perhaps for the order in their collections.
pub(super) fn are_alike(one: &EncodedKey, other: &EncodedKey) -> bool {
    let sorted = |key: &EncodedKey| {
        let mut bytes = key.0.clone();
        bytes.sort_unstable();
        bytes
    };
    one == other || sorted(one) == sorted(other)
}

#[inline]
fn within_limit(bytes: EncodedKey) -> Result<EncodedKey, CallError> {
    let size = bytes.0.len();
    let limit = EncodedKey::SIZE_MAX;
    if size > limit {
        return Err(CallError::TooLarge { size, limit });
    }
    Ok(bytes)
}

/// Takes the first form in which the key comes back equal.
#[cold]
fn settle_tree<K>(key: &K) -> Result<(EncodedKey, K), CallError>
where
    K: Serialize + DeserializeOwned + Eq,
{
    for form in [Form::Compact, Form::Named, Form::Readable] {
        let mut tree = record(key, form)?;
        let copy = |tree: &Tree| match decode::<K>(&tree.encode(form)) {
            Ok(copy) if copy == *key => Some(copy),
            Ok(_) | Err(_) => None,
        };
        let Some(first) = copy(&tree) else {
            continue;
        };

        let is_equal = |tree: &Tree| copy(tree).is_some();
        change_each(&mut tree, is_zero_or_nan, normalize, &is_equal);
        let mut sorted = tree.clone();
        change_each(&mut sorted, Tree::may_be_unordered, Tree::sort, &is_equal);

        // An order that each copy repeats stays as it is, because the key may be in use with it.
        let bytes_of_copy = || Compact::of_scalar(&copy(&tree)).ok();
        let is_random = || {
            let first = bytes_of_copy();
            (1..COPIES).any(|_| bytes_of_copy() != first)
        };
        let chosen = if sorted != tree && is_random() {
            &sorted
        } else {
            &tree
        };
        return Ok((within_limit(chosen.encode(form))?, first));
    }

    let tree = record(key, Form::Readable)?;
    let copy = decode_value::<K>(&tree.encode(Form::Readable).0);
    Err(explain(
        tree,
        copy.and_then(|copy| record(&copy, Form::Readable)),
        type_name::<K>(),
    ))
}

/// Applies `change` to each part that `is_wanted`, unless that makes a different key.
fn change_each(
    tree: &mut Tree,
    is_wanted: fn(&Tree) -> bool,
    change: fn(&mut Tree),
    is_equal: &dyn Fn(&Tree) -> bool,
) {
    for indices in tree.find(is_wanted) {
        let part = tree.part_mut(&indices);
        let before = part.clone();
        change(part);
        if *part != before && !is_equal(tree) {
            *tree.part_mut(&indices) = before;
        }
    }
}

/// Whether this is a zero or a NaN, of which there are several.
fn is_zero_or_nan(part: &Tree) -> bool {
    let value = match *part {
        Tree::F32(bits) => f32::from_bits(bits).into(),
        Tree::F64(bits) => f64::from_bits(bits),
        _ => return false,
    };
    value == 0.0 || value.is_nan()
}

/// Replaces a zero with the positive one, and a NaN with the usual one.
fn normalize(float: &mut Tree) {
    match float {
        Tree::F32(bits) if f32::from_bits(*bits).is_nan() => *bits = 0x7fc0_0000,
        Tree::F64(bits) if f64::from_bits(*bits).is_nan() => *bits = 0x7ff8 << 48,
        Tree::F32(bits) => *bits = 0,
        Tree::F64(bits) => *bits = 0,
        _other => {}
    }
}

/// Says why `key` is refused, given the `copy` that it would come back as.
pub(super) fn explain(mut key: Tree, copy: Result<Tree, CallError>, name: &str) -> CallError {
    let mut copy = match copy {
        Ok(copy) => copy,
        Err(CallError::Codec(cause)) => return refusal("", cause),
        Err(other) => return other,
    };
    for tree in [&mut key, &mut copy] {
        change_each(tree, Tree::may_be_unordered, Tree::sort, &|_| true);
    }
    match key.difference(&copy) {
        Some((path, [own, other])) => refusal(
            &path,
            format_args!("`{own}` would come back as `{other}`, and so as another key"),
        ),
        None => refusal(
            "",
            format_args!(
                "this `{name}` would come back as another key, because `{key}` does not describe \
                 all of it; look for a field with #[serde(skip)], or for an untagged enum whose \
                 variants look the same"
            ),
        ),
    }
}
