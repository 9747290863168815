//! What a probe finds in each kind of type.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::net::IpAddr;
use std::num::NonZero;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use noex_core::Wire;
use noex_core::codec::Bytes;
use noex_core::codec::shape::{Probe, Shape, Shapes};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};

/// Checks the shape of `T`, that it is the same each time, and that it can be stored.
#[track_caller]
fn assert_shape<T: Wire>(expected: &str) {
    let shape = stored_shape::<T>();
    assert_eq!(shape.to_string(), expected);
}

#[track_caller]
fn stored_shape<T: Wire>() -> Shape {
    let shapes = Shapes {
        key: Shape::Unknown,
        format: 0,
        state: Probe::of::<T>().state(),
        old: Vec::new(),
        removed: Vec::new(),
    };
    let bytes = shapes.to_bytes();
    assert!(bytes.len() < 17 << 10, "{}", bytes.len());
    assert_eq!(Shapes::from_bytes(&bytes).as_ref(), Some(&shapes));
    assert_eq!(shapes.state, Probe::of::<T>().state());
    shapes.state
}

#[derive(Serialize, Deserialize)]
struct Point {
    x: u8,
}

/// Like a UUID, it only accepts 16 bytes.
#[derive(Serialize, Deserialize, PartialEq, Eq, Hash)]
#[serde(try_from = "Bytes")]
struct Id(Bytes);

impl TryFrom<Bytes> for Id {
    type Error = &'static str;

    fn try_from(bytes: Bytes) -> Result<Self, Self::Error> {
        match bytes.len() {
            16 => Ok(Self(bytes)),
            _ => Err("no ID"),
        }
    }
}

/// Like a date, it parses a text, which has `SIZE` bytes.
#[derive(Serialize, Deserialize, PartialEq, Eq, Hash)]
#[serde(try_from = "String")]
pub(super) struct Parsed<const SIZE: usize>(String);

impl<const SIZE: usize> TryFrom<String> for Parsed<SIZE> {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        if text.len() == SIZE {
            Ok(Self(text))
        } else {
            Err("wrong size")
        }
    }
}

/// It rejects all values of a probe.
pub(super) type Picky = Parsed<99>;

#[test]
fn wrappers_and_the_names_of_types_leave_no_trace() {
    #[derive(Serialize, Deserialize)]
    struct Wrapped(Box<Option<Arc<Point>>>);
    #[derive(Serialize, Deserialize)]
    struct Other {
        #[serde(rename = "x")]
        y: Option<i64>,
    }
    assert_eq!(stored_shape::<Wrapped>(), stored_shape::<Point>());
    assert_eq!(stored_shape::<Other>(), stored_shape::<Point>());
}

#[test]
fn the_stored_form_never_changes() {
    let shapes = Shapes {
        key: Probe::of::<(String, u8)>().key(),
        format: 1,
        state: Probe::of::<Vec<Point>>().state(),
        old: vec![(0, Shape::Unknown)],
        removed: vec!["y".into()],
    };
    let stored = b"\x95\x81\xa1p\x92\x94\xa0\xa1t\x90\xc3\x94\xa0\xa1i\x90\xc3\x01\
        \x81\xa1l\x81\xa1s\x91\x94\xa1x\xa1i\x90\xc2\x91\x92\x00\xa1?\x91\xa1y";
    assert_eq!(shapes.to_bytes(), stored);
    for end in 0..stored.len() {
        assert_eq!(Shapes::from_bytes(&stored[..end]), None);
    }
}

#[test]
fn the_types_of_std_have_shapes() {
    assert_shape::<(bool, i8, u128, f32, char, String, Bytes)>(
        "(bool, integer, 128-bit integer, float, text, text, bytes)",
    );
    assert_shape::<((), [u8; 2], HashSet<String>)>("(?, (integer, integer), [text])");
    assert_shape::<BTreeMap<(u8, String), Vec<Point>>>("[(integer, text) => [{x: integer}]]");
    assert_shape::<Duration>("{secs: integer, nanos: integer}");
    assert_shape::<Result<Point, String>>("enum {Ok: {x: integer}, Err: text}");
}

#[test]
fn each_kind_of_variant_has_a_shape() {
    #[derive(Serialize, Deserialize)]
    enum Kinds {
        Unit,
        Newtype(Point),
        Tuple(u8, Point),
        Struct { name: String },
        Empty {},
    }
    assert_shape::<Kinds>(
        "enum {Unit, Newtype: {x: integer}, Tuple: (integer, {x: integer}), \
         Struct: {name: text}, Empty: {}}",
    );
}

#[test]
fn a_probe_gets_past_types_that_reject_most_values() {
    assert_shape::<HashMap<Id, Point>>("[bytes => {x: integer}]");
    assert_shape::<HashMap<Parsed<10>, Point>>("[text => {x: integer}]");
    assert_shape::<HashMap<NonZero<u8>, Point>>("[integer => {x: integer}]");
    let by_address = stored_shape::<HashMap<IpAddr, Point>>();
    let by_hash = stored_shape::<HashMap<[u8; 32], Point>>();
    for shape in [by_address, by_hash] {
        assert!(shape.to_string().ends_with("=> {x: integer}]"), "{shape}");
    }
}

#[test]
fn a_type_that_rejects_all_values_only_hides_what_must_follow_it() {
    #[derive(Serialize, Deserialize)]
    struct State {
        picky: Picky,
        map: HashMap<Picky, Point>,
        pair: (Picky, Point),
        last: Point,
    }
    assert_shape::<State>("{picky: text, map: [text => ?], pair: (text, ?), last: {x: integer}}");
}

#[test]
fn aliases_belong_to_their_field() {
    #[derive(Serialize, Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Strict {
        #[serde(alias = "a", alias = "z")]
        m: u8,
        n: u8,
    }
    #[derive(Serialize, Deserialize)]
    struct State {
        first: String,
        #[serde(alias = "nick")]
        name: String,
        #[serde(alias = "inner")]
        strict: Strict,
    }
    assert_shape::<State>(
        "{first: text, name or nick: text, strict or inner: {m or a or z: integer, n: integer}}",
    );
}

#[test]
fn a_struct_is_unknown_if_its_aliases_cannot_be_assigned() {
    #[derive(Serialize, Deserialize)]
    struct State {
        #[serde(alias = "old")]
        new: Picky,
    }
    assert_shape::<State>("?");
}

#[test]
fn flatten_and_tags_hide_a_part() {
    #[derive(Serialize, Deserialize)]
    struct Flat {
        id: u8,
        #[serde(flatten)]
        point: Point,
    }
    #[derive(Serialize, Deserialize)]
    #[serde(tag = "kind")]
    enum Internal {
        One { id: u8 },
    }
    #[derive(Serialize, Deserialize)]
    #[serde(tag = "t", content = "c")]
    enum Adjacent {
        One { id: u8 },
    }
    #[derive(Serialize, Deserialize)]
    #[serde(untagged)]
    enum Untagged {
        One { id: u8 },
    }
    #[derive(Serialize, Deserialize)]
    struct State {
        flat: Flat,
        internal: Internal,
        adjacent: Adjacent,
        untagged: Vec<Untagged>,
        last: u8,
    }
    assert_shape::<State>(
        "{flat: ?, internal: ?, adjacent: {t: enum {One}, c: ?}, untagged: [?], last: integer}",
    );
}

#[test]
fn a_shape_has_the_fields_that_are_read() {
    #[derive(Serialize, Deserialize)]
    struct State {
        #[serde(skip)]
        never: u8,
        #[serde(skip_deserializing)]
        only_written: u8,
        #[serde(default, skip_serializing)]
        only_read: u8,
        #[serde(skip_serializing_if = "Option::is_none")]
        sometimes: Option<u8>,
    }
    assert_shape::<State>("{only_read: integer, sometimes: integer}");
}

#[test]
fn a_function_of_the_program_shows_what_it_asks_for() {
    fn from_text<'de, D: Deserializer<'de>>(input: D) -> Result<u8, D::Error> {
        String::deserialize(input)?
            .parse()
            .map_err(D::Error::custom)
    }
    fn or_default<'de, D: Deserializer<'de>>(input: D) -> Result<u8, D::Error> {
        Ok(u8::deserialize(input).unwrap_or_default())
    }
    #[derive(Serialize, Deserialize)]
    struct State {
        #[serde(deserialize_with = "from_text")]
        parsed: u8,
        #[serde(deserialize_with = "or_default")]
        lenient: u8,
    }
    assert_shape::<State>("{parsed: text, lenient: ?}");
}

#[test]
fn a_panic_only_hides_its_part() {
    fn unwrapping<'de, D: Deserializer<'de>>(input: D) -> Result<u8, D::Error> {
        Ok(u8::deserialize(input).unwrap())
    }
    #[derive(Serialize, Deserialize)]
    struct State {
        #[serde(deserialize_with = "unwrapping")]
        panics: u8,
        last: u8,
    }
    impl Drop for State {
        fn drop(&mut self) {
            assert_eq!(self.last, 7);
        }
    }
    assert_shape::<(State, bool)>("({panics: ?, last: integer}, ?)");
}

#[test]
fn a_probe_does_not_build_the_state() {
    static IS_BUILT: AtomicBool = AtomicBool::new(false);
    #[derive(Serialize, Deserialize)]
    enum Mode {
        On,
    }
    #[derive(Serialize, Deserialize)]
    struct State {
        mode: Option<Mode>,
        pair: Option<(u8, u8)>,
    }
    impl Drop for State {
        fn drop(&mut self) {
            IS_BUILT.store(true, Ordering::Relaxed);
        }
    }
    assert_shape::<State>("{mode: enum {On}, pair: (integer, integer)}");
    assert!(!IS_BUILT.load(Ordering::Relaxed));
}

#[test]
fn a_recursive_type_refers_to_itself() {
    #[derive(Serialize, Deserialize)]
    struct Folder {
        items: Vec<Item>,
    }
    #[derive(Serialize, Deserialize)]
    enum Item {
        Pair(Box<Self>, Box<Self>),
        Folder(Folder),
    }
    assert_shape::<Folder>("{items: [enum {Pair: ?, Folder: recursive}]}");
}

#[test]
fn a_type_without_an_end_has_a_bounded_shape() {
    #[derive(Serialize, Deserialize)]
    struct Nest(Vec<Self>);
    #[derive(Serialize, Deserialize)]
    struct Fork(Vec<Self>, Vec<Self>, Vec<Self>);
    #[derive(Serialize, Deserialize)]
    struct Chain(Option<Box<Self>>);

    assert_shape::<Nest>(&format!("{}?{}", "[".repeat(24), "]".repeat(24)));
    assert_shape::<Chain>("?");
    stored_shape::<Fork>();
    stored_shape::<[[[u8; 32]; 32]; 32]>();
}
