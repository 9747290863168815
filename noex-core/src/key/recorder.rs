//! Pure: `Recorder`, a serializer that checks the depth of a key, and can build its `Tree`.

use std::any::type_name;
use std::fmt::Display;

use serde::de::value::Error;
use serde::ser::{self, Error as _, Serialize, Serializer};

use super::tree::{Form, Group, Tree};
use crate::call::CallError;
use crate::codec::{Collection, DEPTH_MAX, SIZE_MARGIN};
use crate::id::EncodedKey;

/// The maximum number of nested parts of any kind. Options and newtypes are no levels, but they use
/// the stack too.
const PARTS_MAX: usize = 8 * DEPTH_MAX;

/// The size at which recording stops. The exact size is checked when the key is encoded.
const SIZE_MAX: usize = EncodedKey::SIZE_MAX + SIZE_MARGIN;

/// An error shows this many steps of the path of its field.
const STEPS_SHOWN: usize = 12;

/// Checks that `key` can be serialized, without allocating. Returns `true` if it is *plain*: nothing
/// that it has serialized can be hidden by the compact form, or differ between equal keys.
#[inline]
pub(super) fn check<T: Serialize + ?Sized>(key: &T) -> Result<bool, CallError> {
    let mut recorder = Recorder::new(Vec::new(), Form::Compact);
    match key.serialize(&mut recorder) {
        Ok(()) => Ok(recorder.is_plain),
        // Fail again with a tree, which has the path of the field.
        Err(_without_path) => record(key, Form::Compact).map(|_tree| false),
    }
}

/// Returns the tree of `key`, to be encoded in `form`.
#[inline(never)]
pub(super) fn record<T: Serialize + ?Sized>(key: &T, form: Form) -> Result<Tree, CallError> {
    let mut recorder = Recorder::new(vec![(Group::Some, Vec::new())], form);
    let recorded = key.serialize(&mut recorder);
    recorder.finish(recorded)
}

/// Returns the error for a key that is refused because of its part at `path`.
pub(super) fn refusal(path: &str, cause: impl Display) -> CallError {
    CallError::Codec(match path.trim_start_matches('.') {
        "" => format!("invalid key: {cause}").into(),
        path => format!("invalid key: at `{path}`: {cause}").into(),
    })
}

struct Recorder {
    /// The groups that are not complete yet, with the outermost first. Empty if no tree is built.
    open: Vec<(Group, Vec<Tree>)>,
    is_readable: bool,
    levels: usize,
    parts: usize,
    /// A lower bound on the encoded size so far.
    size: usize,
    is_plain: bool,
    /// Whether nothing was written since the last `Some`.
    is_after_some: bool,
}

impl Recorder {
    #[inline]
    const fn new(open: Vec<(Group, Vec<Tree>)>, form: Form) -> Self {
        Self {
            open,
            is_readable: matches!(form, Form::Readable),
            levels: 0,
            parts: 0,
            size: 0,
            is_plain: true,
            is_after_some: false,
        }
    }

    fn finish(mut self, recorded: Result<(), Error>) -> Result<Tree, CallError> {
        if self.size > SIZE_MAX {
            return Err(CallError::TooLarge {
                size: self.size,
                limit: EncodedKey::SIZE_MAX,
            });
        }
        if let Err(error) = recorded {
            let path: String = self
                .open
                .iter()
                .map(|(group, done)| group.step(done.len()))
                .filter(|step| !step.is_empty())
                .take(STEPS_SHOWN)
                .collect();
            return Err(refusal(&path, error.to_string().escape_debug()));
        }
        let (_root, mut children) = self.open.remove(0);
        Ok(children.pop().unwrap_or(Tree::Nil))
    }

    /// Counts `size` further bytes, before they are copied into a tree.
    #[inline]
    fn count(&mut self, size: usize) -> Result<(), Error> {
        self.size += size;
        if self.size > SIZE_MAX {
            return Err(Error::custom("too large"));
        }
        Ok(())
    }

    #[inline]
    fn add(&mut self, make: impl FnOnce() -> Tree) {
        self.is_after_some = false;
        if let Some((_, children)) = self.open.last_mut() {
            children.push(make());
        }
    }

    #[inline]
    fn open(&mut self, group: Group) -> Result<(), Error> {
        self.parts += 1;
        self.levels += usize::from(is_level(group));
        self.is_after_some &= !is_level(group);
        if self.levels > DEPTH_MAX || self.parts > PARTS_MAX {
            return Err(too_deep());
        }
        if !self.open.is_empty() {
            self.open.push((group, Vec::new()));
        }
        Ok(())
    }

    #[inline]
    fn close(&mut self, group: Group) {
        self.parts -= 1;
        self.levels -= usize::from(is_level(group));
        if let Some((_, children)) = self.open.pop() {
            self.add(|| Tree::Group(group, children));
        }
    }

    #[inline]
    fn wrap<T: Serialize + ?Sized>(&mut self, group: Group, inner: &T) -> Result<(), Error> {
        self.open(group)?;
        inner.serialize(&mut *self)?;
        self.close(group);
        Ok(())
    }

    #[inline]
    fn begin(&mut self, variant: Option<Name>, group: Group) -> Result<Parts<'_>, Error> {
        if let Some(name) = variant {
            self.open(Group::Variant(name))?;
        }
        self.open(group)?;
        Ok(Parts {
            recorder: self,
            variant,
            group,
            unordered: 0,
        })
    }
}

#[inline]
const fn is_level(group: Group) -> bool {
    !matches!(
        group,
        Group::Some | Group::Newtype(_) | Group::Entry | Group::Field(_)
    )
}

#[cold]
fn too_deep() -> Error {
    Error::custom(format_args!(
        "nested more deeply than the limit of {DEPTH_MAX} levels"
    ))
}

type Name = &'static str;

macro_rules! leaves {
    ($($method:ident($value:ident: $type:ty) => $tree:expr;)*) => {$(
        #[inline]
        fn $method(self, $value: $type) -> Result<(), Error> {
            self.add(|| $tree);
            Ok(())
        }
    )*};
}

impl<'a> Serializer for &'a mut Recorder {
    type Ok = ();
    type Error = Error;
    type SerializeSeq = Parts<'a>;
    type SerializeTuple = Parts<'a>;
    type SerializeTupleStruct = Parts<'a>;
    type SerializeTupleVariant = Parts<'a>;
    type SerializeMap = Parts<'a>;
    type SerializeStruct = Parts<'a>;
    type SerializeStructVariant = Parts<'a>;

    fn is_human_readable(&self) -> bool {
        self.is_readable
    }

    leaves! {
        serialize_bool(value: bool) => Tree::Bool(value);
        serialize_i8(value: i8) => Tree::Integer(value.into());
        serialize_i16(value: i16) => Tree::Integer(value.into());
        serialize_i32(value: i32) => Tree::Integer(value.into());
        serialize_i64(value: i64) => Tree::Integer(value.into());
        serialize_u8(value: u8) => Tree::Integer(value.into());
        serialize_u16(value: u16) => Tree::Integer(value.into());
        serialize_u32(value: u32) => Tree::Integer(value.into());
        serialize_u64(value: u64) => Tree::Integer(value.into());
        serialize_char(value: char) => Tree::Text(value.into());
    }

    #[inline]
    fn serialize_str(self, value: &str) -> Result<(), Error> {
        self.count(value.len())?;
        self.add(|| Tree::Text(value.into()));
        Ok(())
    }

    #[inline]
    fn serialize_bytes(self, value: &[u8]) -> Result<(), Error> {
        self.count(value.len())?;
        self.add(|| Tree::Bytes(value.into()));
        Ok(())
    }

    fn serialize_i128(self, value: i128) -> Result<(), Error> {
        match (i64::try_from(value), u64::try_from(value)) {
            (Ok(small), _) if self.is_readable => self.serialize_i64(small),
            (_, Ok(small)) if self.is_readable => self.serialize_u64(small),
            _ => self.serialize_bytes(&value.to_be_bytes()),
        }
    }

    fn serialize_u128(self, value: u128) -> Result<(), Error> {
        match u64::try_from(value) {
            Ok(small) if self.is_readable => self.serialize_u64(small),
            Ok(_) | Err(_) => self.serialize_bytes(&value.to_be_bytes()),
        }
    }

    fn serialize_unit_struct(self, _: Name) -> Result<(), Error> {
        if self.is_readable {
            return self.serialize_unit();
        }
        self.begin(None, Group::List)?.finish()
    }

    fn serialize_f32(self, value: f32) -> Result<(), Error> {
        self.is_plain &= value.is_normal();
        self.add(|| Tree::F32(value.to_bits()));
        Ok(())
    }

    fn serialize_f64(self, value: f64) -> Result<(), Error> {
        self.is_plain &= value.is_normal();
        self.add(|| Tree::F64(value.to_bits()));
        Ok(())
    }

    #[inline]
    fn serialize_unit(self) -> Result<(), Error> {
        self.is_plain &= !self.is_after_some;
        self.add(|| Tree::Nil);
        Ok(())
    }

    #[inline]
    fn serialize_none(self) -> Result<(), Error> {
        self.serialize_unit()
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<(), Error> {
        self.is_after_some = true;
        self.wrap(Group::Some, value)
    }

    #[inline]
    fn serialize_unit_variant(self, _: Name, _: u32, variant: Name) -> Result<(), Error> {
        self.serialize_str(variant)
    }

    fn serialize_newtype_struct<T>(self, name: Name, value: &T) -> Result<(), Error>
    where
        T: Serialize + ?Sized,
    {
        self.wrap(Group::Newtype(name), value)
    }

    fn serialize_newtype_variant<T>(self, _: Name, _: u32, name: Name, of: &T) -> Result<(), Error>
    where
        T: Serialize + ?Sized,
    {
        self.wrap(Group::Variant(name), of)
    }

    #[inline]
    fn serialize_seq(self, _: Option<usize>) -> Result<Parts<'a>, Error> {
        self.begin(None, Group::Set)
    }

    #[inline]
    fn serialize_tuple(self, _: usize) -> Result<Parts<'a>, Error> {
        self.begin(None, Group::List)
    }

    #[inline]
    fn serialize_tuple_struct(self, _: Name, _: usize) -> Result<Parts<'a>, Error> {
        self.begin(None, Group::List)
    }

    #[inline]
    fn serialize_tuple_variant(
        self,
        _: Name,
        _: u32,
        variant: Name,
        _: usize,
    ) -> Result<Parts<'a>, Error> {
        self.begin(Some(variant), Group::List)
    }

    #[inline]
    fn serialize_map(self, _: Option<usize>) -> Result<Parts<'a>, Error> {
        self.begin(None, Group::Map)
    }

    #[inline]
    fn serialize_struct(self, _: Name, _: usize) -> Result<Parts<'a>, Error> {
        self.begin(None, Group::Struct)
    }

    #[inline]
    fn serialize_struct_variant(
        self,
        _: Name,
        _: u32,
        variant: Name,
        _: usize,
    ) -> Result<Parts<'a>, Error> {
        self.begin(Some(variant), Group::Struct)
    }

    fn collect_seq<I: IntoIterator<Item: Serialize>>(self, elements: I) -> Result<(), Error> {
        // Any other collection may be a set. Copies of the key show whether its order is random.
        let is_list = Collection::of::<I>().has_fixed_order();
        let mut parts = self.begin(None, if is_list { Group::List } else { Group::Set })?;
        for element in elements {
            parts.element(&element)?;
        }
        parts.finish()
    }

    fn collect_map<K, V, I>(self, entries: I) -> Result<(), Error>
    where
        K: Serialize,
        V: Serialize,
        I: IntoIterator<Item = (K, V)>,
    {
        let mut parts = self.begin(None, Group::Map)?;
        for (key, value) in entries {
            ser::SerializeMap::serialize_entry(&mut parts, &key, &value)?;
        }
        if Collection::of::<I>().has_fixed_order() {
            parts.unordered = 0;
        }
        parts.finish()
    }
}

/// The children of a group.
struct Parts<'a> {
    recorder: &'a mut Recorder,
    variant: Option<Name>,
    group: Group,
    /// The number of children whose order may be random.
    unordered: usize,
}

impl Parts<'_> {
    #[inline]
    fn element<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        self.unordered += usize::from(self.group == Group::Set);
        self.recorder.count(1)?;
        value.serialize(&mut *self.recorder)
    }

    #[inline]
    fn finish(self) -> Result<(), Error> {
        self.recorder.is_plain &= self.unordered < 2;
        self.recorder.close(self.group);
        if let Some(name) = self.variant {
            self.recorder.close(Group::Variant(name));
        }
        Ok(())
    }
}

macro_rules! parts {
    ($($trait:ident),* => $methods:tt) => {$(parts!($trait $methods);)*};
    ($trait:ident { $($methods:tt)* }) => {
        impl ser::$trait for Parts<'_> {
            type Ok = ();
            type Error = Error;

            $($methods)*

            #[inline]
            fn end(self) -> Result<(), Error> {
                self.finish()
            }
        }
    };
}

parts!(SerializeSeq, SerializeTuple => {
    fn serialize_element<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        self.element(value)
    }
});

parts!(SerializeTupleStruct, SerializeTupleVariant => {
    fn serialize_field<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        self.element(value)
    }
});

parts!(SerializeStruct, SerializeStructVariant => {
    fn serialize_field<T: Serialize + ?Sized>(&mut self, name: Name, of: &T) -> Result<(), Error> {
        self.recorder.wrap(Group::Field(name), of)
    }

    fn skip_field(&mut self, name: Name) -> Result<(), Error> {
        self.recorder.is_plain = false;
        self.recorder.add(|| Tree::Group(Group::Field(name), Vec::new()));
        Ok(())
    }
});

parts!(SerializeMap {
    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<(), Error> {
        // A struct with `flatten` writes its fields as entries, in a fixed order.
        self.unordered += usize::from(type_name::<T>() != "str");
        self.recorder.count(1)?;
        self.recorder.open(Group::Entry)?;
        key.serialize(&mut *self.recorder)
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        value.serialize(&mut *self.recorder)?;
        self.recorder.close(Group::Entry);
        Ok(())
    }
});
