//! Single kinds of values against the codec.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::fmt::Debug;
use std::net::{IpAddr, SocketAddr};

use noex::Bytes;
use noex_core::Wire;
use noex_core::codec::{DEPTH_MAX, check_state, decode_state, decode_value, encode_state};
use serde::de::IgnoredAny;
use serde::ser::SerializeSeq;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::model::{Id, Internal, Marker, Untagged, Value};
use super::released;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "type")]
pub(crate) enum Tagged<T> {
    Made { value: T },
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Flattened<T> {
    #[serde(flatten)]
    pub(crate) inner: Field<T>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Field<T> {
    pub(crate) value: T,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
enum Either<A, B> {
    First(A),
    Second(B),
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Filter {
    Not(Box<Self>),
    Word(String),
}

pub(crate) fn filter(levels: usize) -> Filter {
    (1..levels).fold(Filter::Word("x".into()), |it, _| Filter::Not(Box::new(it)))
}

pub(crate) const fn flattened<T>(value: T) -> Flattened<T> {
    let inner = Field { value };
    Flattened { inner }
}

/// Also checks that release 0.1.0 does not misread the value. Returns whether it reads it.
#[track_caller]
fn assert_comes_back<T: Wire + PartialEq + Debug>(value: &T) -> bool {
    let bytes = encode_state(value).unwrap();
    assert_eq!(decode_value::<T>(&bytes).as_ref(), Ok(value));
    let old = released::decode::<T>(&bytes);
    old.inspect(|old| assert_eq!(old, value)).is_some()
}

#[track_caller]
fn assert_old_state_loads<T: Wire + PartialEq + Debug>(value: &T) {
    let bytes = released::encode(value).unwrap();
    assert_eq!(decode_state::<T>(&bytes).as_ref(), Ok(value));
}

fn refusal<T: Wire>(value: &T) -> String {
    let checked = encode_state(value).and_then(|bytes| check_state::<T>(&bytes));
    checked.unwrap_err().to_string()
}

fn load_error<T: Wire + Debug>(stored: &impl Wire) -> String {
    let loaded = decode_state::<T>(&encode_state(stored).unwrap());
    loaded.unwrap_err().to_string()
}

#[test]
fn contract_c66_bytes_in_a_tagged_enum_come_back() {
    let made = |value| Tagged::<Vec<u8>>::Made { value };
    for value in [vec![], vec![1, 200], vec![7; 16]].map(made) {
        assert!(assert_comes_back(&value), "release 0.1.0 reads it too");
        assert_old_state_loads(&value);
    }
    let large = made(vec![200; 600_000]);
    assert_comes_back(&large);
    assert_old_state_loads(&large);
    assert!(encode_state(&large).unwrap().len() < 600_100);
}

#[test]
fn contract_c66_bytes_in_an_untagged_enum_do_not_become_text() {
    let binary = Untagged::Binary(b"hi".into());
    assert!(assert_comes_back(&binary), "release 0.1.0 reads it too");
    assert_old_state_loads(&binary);
    let raw = Either::<String, _>::Second(Bytes::from("hi"));
    assert_comes_back(&raw);
    assert_old_state_loads(&raw);
    assert_comes_back(&Either::<String, Bytes>::First("hi".into()));
    assert_comes_back(&Either::<Vec<u8>, Bytes>::First(vec![1]));
    assert_comes_back(&Either::<Vec<u8>, Bytes>::Second(vec![1].into()));
}

#[test]
fn contract_c66_an_address_in_a_flattened_struct_comes_back() {
    for address in ["10.0.0.1", "::1"] {
        let value = flattened(address.parse::<IpAddr>().unwrap());
        assert_comes_back(&value);
        assert_old_state_loads(&value);
    }
}

#[test]
fn an_address_that_would_become_a_string_is_refused() {
    let value = Either::<String, _>::Second(IpAddr::from([10, 0, 0, 1]));
    let error = refusal(&Field { value });
    assert!(error.contains("at `value`: it would come back"), "{error}");
}

#[test]
fn a_trial_that_has_passed_does_not_count_for_another_variant_or_type() {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    #[serde(tag = "type", content = "content")]
    enum Upload {
        A(Vec<u8>),
        B(Untagged),
    }
    for len in [2, 2, 1_000, 1_000] {
        let bytes = || vec![b'a'; len];
        assert_comes_back(&Upload::A(bytes()));
        assert_comes_back(&Upload::B(Untagged::Binary(bytes())));
        assert_comes_back(&bytes());
        assert_comes_back(&Untagged::Binary(bytes()));
    }
}

#[test]
fn a_socket_address_keeps_its_scope() {
    let address = |text: &str| text.parse::<SocketAddr>().unwrap();
    assert!(assert_comes_back(&address("[fe80::1]:80")));
    assert_comes_back(&address("[fe80::1%3]:80"));
}

#[test]
fn contract_c66_some_around_nothing_comes_back() {
    assert_comes_back(&Some(None::<u32>));
    assert_comes_back(&[None, Some(None), Some(Some(None)), Some(Some(Some(1)))]);
    assert_comes_back(&flattened((Some(()), Some(Marker), Some(Bytes::from("a")))));
    assert_comes_back(&Some(serde_json::Value::Null));
}

#[test]
fn a_field_that_tells_null_from_missing_keeps_its_bytes() {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    #[expect(clippy::option_option, reason = "the point of the type")]
    struct Patch<T> {
        #[serde(deserialize_with = "always_some")]
        name: Option<Option<u8>>,
        other: T,
    }
    #[expect(clippy::option_option, reason = "the point of the type")]
    fn always_some<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Option<u8>>, D::Error> {
        Deserialize::deserialize(from).map(Some)
    }
    let name = Some(None);
    let address = IpAddr::from([1; 4]);
    assert!(assert_comes_back(&Patch { name, other: 1 }));
    let other = flattened(address);
    assert_comes_back(&Patch { name, other });
    let other = Some(());
    let error = refusal(&Patch { name, other });
    assert!(error.contains("would come back as `None`"), "{error}");
}

#[test]
fn an_old_state_with_values_that_need_different_readings_loads() {
    let id = Value::Id(Id(7));
    let address = Value::Ipv4([10, 0, 0, 1].into());
    let parts = [Value::List(vec![1; 16]), Value::Array([1; 4]), address];
    let value = Value::Struct {
        first: Box::new(id),
        rest: parts.into(),
    };
    assert_old_state_loads(&Internal::Made { value });
    let nested = Value::Id(Id(7));
    let list = [Untagged::Nested { nested }, Untagged::Binary(vec![1; 16])];
    assert_old_state_loads(&list);
}

#[test]
fn a_list_of_four_numbers_does_not_load_as_the_text_of_an_address() {
    let error = load_error::<Flattened<String>>(&flattened(vec![10_u32, 20, 30, 40]));
    assert!(error.contains("expected a string"), "{error}");
}

#[test]
fn hash_maps_and_computed_fields_do_not_change_the_form() {
    #[derive(Serialize, Deserialize)]
    struct Computed {
        id: Id,
        #[serde(skip_deserializing)]
        total: u32,
    }
    let ids: HashMap<String, Id> = (0..50).map(|it| (it.to_string(), Id(it))).collect();
    let set: HashSet<u32> = (0..50).collect();
    assert!(assert_comes_back(&flattened((ids, set))));
    let id = Id(1);
    let total = 5;
    let value = flattened(Computed { id, total });
    assert_eq!(
        encode_state(&value).unwrap(),
        released::encode(&value).unwrap()
    );
}

#[test]
fn a_list_that_only_starts_with_a_byte_comes_back() {
    assert_comes_back(&vec![Untagged::Byte(200), Untagged::Text("a".into())]);
}

#[test]
fn a_wrong_or_unknown_length_is_corrected() {
    struct Counted(Option<usize>, usize);
    impl Serialize for Counted {
        fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
            let mut list = serializer.serialize_seq(self.0)?;
            (0..self.1).try_for_each(|it| list.serialize_element(&it))?;
            list.end()
        }
    }
    for declared in [None, Some(0), Some(20), Some(70_000)] {
        for count in [0, 15, 16, 70_000] {
            let bytes = noex_core::codec::encode_value(&Counted(declared, count)).unwrap();
            assert!(bytes == released::encode(&Vec::from_iter(0..count)).unwrap());
        }
    }
}

#[test]
fn large_bytes_come_back_from_any_place() {
    let large = || Bytes::from(vec![b'a'; 40_000]);
    assert!(assert_comes_back(&(
        Some(large()),
        None::<u8>,
        Id(1),
        large()
    )));
    assert!(assert_comes_back(&(large(), flattened(large()), 1)));
    assert_comes_back(&(large(), Some(()), Tagged::Made { value: large() }));
}

#[test]
fn an_extension_of_rmp_serde_keeps_its_bytes() {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    #[serde(rename = "_ExtStruct")]
    struct Extension((i8, Bytes));
    for (tag, len) in [(-1, 4), (5, 0), (5, 3), (-100, 300)] {
        let value = Extension((tag, vec![1; len].into()));
        assert!(assert_comes_back(&value));
        assert!(assert_comes_back(&flattened(value)));
    }
}

#[test]
fn raw_json_comes_back() {
    let raw = serde_json::value::to_raw_value(&[1, 2]).unwrap();
    let read = decode_value::<Box<serde_json::value::RawValue>>(&encode_state(&raw).unwrap());
    assert_eq!(read.unwrap().get(), "[1,2]");
}

#[test]
fn floats_keep_their_bits() {
    let bytes = encode_state(&flattened((f32::NAN, -0.0, Some(())))).unwrap();
    let (nan, zero, _) = decode_value::<Flattened<(f32, f64, Option<()>)>>(&bytes)
        .unwrap()
        .inner
        .value;
    assert!(nan.is_nan() && zero.is_sign_negative());
}

#[test]
fn a_wide_number_in_a_buffer_is_refused_with_its_path() {
    let error = refusal(&[flattened(u128::MAX)]);
    assert!(error.contains("at `[0].value`: u128 is not"), "{error}");
    let value = Either::<i128, Vec<u8>>::First(i128::MIN);
    let error = refusal(&Field { value });
    assert!(error.contains("at `value`: "), "{error}");
}

#[test]
fn an_error_has_the_path_of_the_field_and_only_advice_that_fits() {
    let stored = BTreeMap::from([("a\nb".to_owned(), [1, 300].map(|value| Field { value }))]);
    let error = load_error::<BTreeMap<String, Vec<Field<u8>>>>(&stored);
    let cause = "invalid value: integer, expected u8";
    assert!(
        error.ends_with(&format!("at `[entry 0][1].value`: {cause}")),
        "{error}"
    );
    let error = load_error::<Tagged<Field<u8>>>(&Tagged::Made {
        value: Field { value: 300 },
    });
    assert!(
        error.ends_with(&format!("at `value.value`: {cause}")),
        "{error}"
    );
    let stored = BTreeMap::from([(7, BTreeMap::from([("other".to_owned(), 1)]))]);
    let error = load_error::<BTreeMap<u8, Field<u8>>>(&stored);
    let expected = "at `[entry 0]`: missing field `value`; if it was renamed, keep its old name \
        with #[serde(rename)]; if it is new, give it #[serde(default)]";
    assert!(error.ends_with(expected), "{error}");
}

#[test]
fn an_error_quotes_no_stored_value() {
    let secret = "hunter2".to_owned();
    let map = BTreeMap::from([(secret.clone(), 4711)]);
    for (error, expected) in [
        (
            load_error::<u64>(&secret),
            "invalid type: string, expected u64",
        ),
        (
            load_error::<char>(&secret),
            "invalid value: string, expected a character",
        ),
        (
            load_error::<u64>(&-4711),
            "invalid value: negative integer, expected u64",
        ),
        (
            load_error::<u64>(&47.11),
            "invalid type: floating point, expected u64",
        ),
        (
            load_error::<u64>(&true),
            "invalid type: boolean, expected u64",
        ),
        (
            load_error::<Filter>(&secret),
            "unknown variant `…`, expected `Not` or `Word`",
        ),
        (
            load_error::<BTreeMap<String, u8>>(&map),
            "at `[entry 0]`: invalid value: integer, expected u8",
        ),
        (
            load_error::<Flattened<BTreeMap<String, u8>>>(&flattened(map)),
            "at `value[entry 0]`: invalid value: integer, expected u8",
        ),
    ] {
        assert!(error.ends_with(expected), "{error}");
    }
}

#[test]
fn the_error_of_a_type_loses_the_values_that_it_quotes() {
    #[derive(Debug, Serialize)]
    struct Login;
    impl<'de> Deserialize<'de> for Login {
        fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
            let (word, pin) = <(String, u32)>::deserialize(input)?;
            Err(serde::de::Error::custom(format!(
                "weak: {word}, {word:?}, {pin}"
            )))
        }
    }
    let error_for = |word: &str| {
        load_error::<Field<Login>>(&Field {
            value: (word.to_owned(), 4711),
        })
    };
    for word in ["hunter2", "a", "x\n\"4711\"y", &"hunter2".repeat(100)] {
        let error = error_for(word);
        assert!(error.ends_with("at `value`: weak: …, …, …"), "{error}");
    }
    assert!(!error_for(&"hunter2".repeat(1_000)).contains("hunter2"));
}

#[test]
fn contract_c66_the_limit_of_the_depth_is_the_same_in_both_directions() {
    assert_comes_back(&filter(DEPTH_MAX));
    let error = refusal(&filter(DEPTH_MAX + 1));
    assert!(error.contains("at `Not.Not"), "{error}");
    assert!(error.contains("the limit of 128 levels"), "{error}");
    let deep = released::encode(&filter(DEPTH_MAX + 1)).unwrap();
    let errors = [
        decode_value::<Filter>(&deep).unwrap_err(),
        decode_value::<IgnoredAny>(&deep).unwrap_err(),
        decode_value::<Field<u8>>(&deep).unwrap_err(),
        decode_state::<Either<u8, Filter>>(&deep).unwrap_err(),
    ];
    for error in errors.map(|it| it.to_string()) {
        assert!(error.contains("the limit of 128 levels"), "{error}");
    }
}

#[test]
fn options_and_newtypes_have_a_limit_of_their_own() {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Chain(Option<Box<Self>>);
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Link(Option<Box<Field<Self>>>);
    let chain = |len| (0..len).fold(Chain(None), |it, _| Chain(Some(Box::new(it))));
    assert_eq!(
        decode_value(&encode_state(&chain(200)).unwrap()),
        Ok(chain(200))
    );
    assert!(refusal(&chain(2_000)).contains("1024 options and newtypes"));
    let endless = decode_value::<Chain>(&[1]).unwrap_err().to_string();
    assert!(endless.contains("1024 options and newtypes"), "{endless}");
    let link = |value, _| Link(Some(Box::new(Field { value })));
    assert_comes_back(&(0..DEPTH_MAX).fold(Link(None), link));
}
