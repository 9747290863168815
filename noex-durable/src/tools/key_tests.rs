//! For random keys of many types: each tool accepts what each one prints, and only as that key.

use std::collections::BTreeMap;
use std::fmt::{self, Debug};
use std::net::{IpAddr, SocketAddr};

use bytes::Bytes;
use noex_core::Wire;
use noex_core::codec::encode_state;
use noex_core::id::EncodedKey;
use noex_core::key::KeyCodec;
use proptest::collection::vec;
use proptest::prelude::*;
use serde::de::{self, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Value, json};

use super::{Adjustment, KeyPattern};
use crate::backend::{KeyHash, bytes_of, json_of, with_uuid};
use crate::jobs::{Controls, JobKey, KeyShape, key_text};

/// It is serialized like `uuid::Uuid`.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Uuid([u8; 16]);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Order<T> {
    shop: T,
    number: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Chat {
    to: String,
    from: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
enum Owner {
    None,
    User(u8),
    Team(u8),
    #[serde(rename = "device")]
    Device(Uuid),
    Pair(i8, String),
    Shelf {
        row: u8,
        is_top: bool,
    },
}

impl Serialize for Uuid {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if !serializer.is_human_readable() {
            return serializer.serialize_bytes(&self.0);
        }
        let hex = format!("{:032x}", u128::from_be_bytes(self.0));
        with_uuid(json!({ "$bytes": hex })).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Uuid {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        if !input.is_human_readable() {
            return input.deserialize_bytes(Self([0; 16]));
        }
        let hex = String::deserialize(input)?.replace('-', "");
        Self([0; 16]).visit_bytes(&bytes_of(&hex).unwrap_or_default())
    }
}

impl Visitor<'_> for Uuid {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("16 bytes")
    }

    fn visit_bytes<E: de::Error>(self, bytes: &[u8]) -> Result<Self, E> {
        bytes.try_into().map(Self).map_err(E::custom)
    }
}

fn text() -> impl Strategy<Value = String> + Clone {
    let misleading = "17|-1|1e3|null|None|true|0x41|Id\\(1\\)|\\[1, ?2\\]|\"a\"|10\\.0\\.0\\.1|";
    prop_oneof![misleading, "(?s).{0,5}", "[\\\\\"'\\x00-\\x1f{}():,a]{1,5}"]
}

fn uuid() -> impl Strategy<Value = Uuid> + Clone {
    any::<[u8; 16]>().prop_map(Uuid)
}

fn order<T: Debug>(shop: impl Strategy<Value = T>) -> impl Strategy<Value = Order<T>> {
    (shop, 0..3_u64).prop_map(|(shop, number)| Order { shop, number })
}

fn owner() -> impl Strategy<Value = Owner> {
    prop_oneof![
        Just(Owner::None),
        (0..2_u8).prop_map(Owner::User),
        (0..2_u8).prop_map(Owner::Team),
        uuid().prop_map(Owner::Device),
        (any::<i8>(), text()).prop_map(|(number, text)| Owner::Pair(number, text)),
        any::<(u8, bool)>().prop_map(|(row, is_top)| Owner::Shelf { row, is_top }),
    ]
}

fn printed_forms(key: &impl Wire, stored: &EncodedKey) -> [String; 5] {
    let argument = encode_state(key).unwrap();
    let setting: Value = serde_json::from_str(&key_text(key).unwrap()).unwrap();
    [
        format!("{stored:?}"),
        json_of(&stored.0).to_string(),
        with_uuid(json_of(&stored.0)).to_string(),
        with_uuid(json_of(&argument)).to_string(),
        setting.to_string(),
    ]
}

fn set_paused(controls: &mut Controls, key: &str, is_paused: bool) -> Result<(), String> {
    let change = Adjustment {
        key: Some(key.into()),
        paused: Some(is_paused),
        ..Adjustment::default()
    };
    change.change(controls)?.map_or(Ok(()), Err)
}

fn resume_in_code(controls: &mut Controls, key: &impl Serialize) {
    let mut change = Adjustment {
        paused: Some(false),
        ..Adjustment::default()
    };
    change.set_key(key);
    assert_eq!(change.change(controls), Ok(None));
}

fn key_type<K: Wire>() -> JobKey {
    JobKey {
        text: |_, _| None,
        text_of_key: JobKey::text_of::<K>,
        text_of_json: JobKey::text_of_json::<K>,
        shape: KeyShape::of::<K>,
    }
}

/// Unless the order of its fields `is_certain`, a tool may guess or refuse, but is never silent.
fn check<K: Wire + Eq + Debug>(key: &K, other: &K, is_certain: bool) {
    let encode = |key| KeyCodec::of::<K>().encode(key).unwrap();
    let stored = encode(key);
    let mut forms = printed_forms(key, &stored).to_vec();
    let is_number = KeyShape::of::<K>() == KeyShape::Number;
    forms.retain(|form| form != "None" && !(is_number && form.starts_with('"')));
    let key_type = key_type::<K>();
    let per = json!({ "name": "key", "shape": KeyShape::of::<K>(), "setting": {} });
    let declared: Controls = serde_json::from_value(json!({ "declared": { "per": per } })).unwrap();
    let is_paused = |controls: &Controls, key| {
        let settings = controls.keys_for(key_type);
        let setting = settings.get(&key_text(key).unwrap());
        setting.is_some_and(|setting| setting.is_paused)
    };

    for form in &forms {
        let pattern = KeyPattern::written(form);
        let is_guessed = (!is_certain || is_number) && pattern.guesses().contains(&stored);
        let is_key = |reading: &&EncodedKey| KeyCodec::of::<K>().check(reading).is_ok();
        let first = pattern.readings().iter().find(is_key);
        assert!(first == Some(&stored) || is_guessed, "{form} is {first:?}");

        let mut controls = declared.clone();
        set_paused(&mut controls, form, true).unwrap();
        assert!(is_paused(&controls, key), "{form}: {controls:?}");
        if key != other {
            assert!(!is_paused(&controls, other), "{form} pauses {other:?}");
            resume_in_code(&mut controls, other);
            for other in printed_forms(other, &encode(other)) {
                // Unquoted, it is documented to mean that text.
                if other == "None" && form == "\"None\"" {
                    continue;
                }
                let _may_be_refused = set_paused(&mut controls, &other, false);
                assert!(is_paused(&controls, key), "{other} resumes {form}");
            }
        }

        let listed = controls.keys.keys().next().unwrap();
        assert!(key_type.fits(listed), "{listed}");
        let pattern = KeyPattern::written(listed);
        assert!(
            pattern.matches(&stored) || !is_certain || is_number,
            "{form} is listed as {listed}"
        );
        let mut resumed = controls.clone();
        resume_in_code(&mut resumed, key);
        assert_eq!(resumed, declared, "a program does not resume {form}");
        for second in &forms {
            let mut controls = controls.clone();
            match set_paused(&mut controls, second, false) {
                Ok(()) => assert_eq!(controls, declared, "{second} does not resume {form}"),
                Err(cause) => {
                    let are_texts =
                        listed.starts_with('"') && KeyShape::of::<K>() == KeyShape::Other;
                    assert!(
                        (!is_certain || are_texts) && cause.contains(listed),
                        "{cause}"
                    );
                }
            }
        }
    }
}

fn with_pauses<K: Wire>(keys: &[&str]) -> Controls {
    let per = json!({ "name": "key", "shape": KeyShape::of::<K>(), "setting": {} });
    let keys = BTreeMap::from_iter(keys.iter().map(|key| (key, json!({ "paused": true }))));
    serde_json::from_value(json!({ "declared": { "per": per }, "keys": keys })).unwrap()
}

#[test]
fn a_resume_removes_each_certain_form_of_a_key_and_names_another() {
    let order = r#"{"number":9,"shop":"acme"}"#;
    let mut controls = with_pauses::<Order<String>>(&[r#"["acme",9]"#, order]);
    set_paused(&mut controls, order, false).unwrap();
    assert!(controls.keys.is_empty());

    let array = r#"["ann","bob"]"#;
    let chat = r#"{"from":"ann","to":"bob"}"#;
    let mut controls = with_pauses::<Chat>(&[array, chat]);
    assert!(
        set_paused(&mut controls, chat, false)
            .unwrap_err()
            .contains(array)
    );
    assert_eq!(controls, with_pauses::<Chat>(&[array]));

    let upper = r#""67E55044-10B1-426F-9247-BB680E5FE0C8""#;
    let outcome = set_paused(
        &mut with_pauses::<Uuid>(&[upper]),
        &upper.to_lowercase(),
        false,
    );
    assert!(outcome.unwrap_err().contains(upper));
}

#[test]
fn a_program_resumes_the_array_of_its_key_and_no_other() {
    let swapped = r#"["bob","ann"]"#;
    let mut controls = with_pauses::<Chat>(&[r#"["ann","bob"]"#, swapped]);
    let [to, from] = ["ann", "bob"].map(String::from);
    resume_in_code(&mut controls, &Chat { to, from });
    assert_eq!(controls, with_pauses::<Chat>(&[swapped]));
}

#[test]
fn a_limit_names_a_form_that_has_another_limit() {
    let array = r#"["ann","bob"]"#;
    let chat = r#"{"from":"bob","to":"ann"}"#;
    let mut controls = with_pauses::<Chat>(&[array]);
    let mut doubt = |key: &str, limit| {
        let change = Adjustment {
            key: Some(key.into()),
            limit: Some(limit),
            ..Adjustment::default()
        };
        change.change(&mut controls).unwrap()
    };
    assert_eq!(doubt(chat, 2), None);
    assert!(doubt(array, 5).unwrap().contains(chat));
    assert_eq!(doubt(chat, 5), None);
}

#[test]
fn a_group_is_paused_by_a_pause_in_another_form() {
    let groups = [r#"["acme",9]"#, r#"["acme",8]"#];
    let mut controls = with_pauses::<Order<String>>(&[r#"{"number":9,"shop":"acme"}"#]);
    controls.keys.entry(groups[1].into()).or_default().limit = Some(1);
    assert_eq!(controls.paused_among(&groups), groups[..1]);
}

#[test]
fn a_pause_in_another_form_outlasts_its_per_until_a_person_resumes_it() {
    let array = r#"["acme",9]"#;
    let mut controls = with_pauses::<Order<String>>(&[array]);
    controls.add_texts(key_type::<Order<String>>());
    controls.declare(Controls::default().declared);
    let of_jobs = KeyHash::of("key", r#"{"number":9,"shop":"acme"}"#);
    assert!(controls.held_keys(None).contains(&of_jobs));

    set_paused(&mut controls, array, false).unwrap();
    assert_eq!(controls, Controls::default());
}

#[test]
fn a_key_fits_only_if_a_job_can_have_it() {
    for key in [r#"["acme"]"#, r#"{"number":9,"shpo":"acme"}"#] {
        assert!(!key_type::<Order<String>>().fits(key), "{key}");
    }
    assert!(key_type::<SocketAddr>().fits(r#""10.0.0.1:80""#));
}

#[test]
fn a_text_key_is_only_itself() {
    for (paused, other) in [
        (r#""2001:db8::1""#, r#""2001:0db8::1""#),
        (r#""User(1)""#, r#""{\"User\":1}""#),
    ] {
        let mut controls = with_pauses::<String>(&[paused]);
        set_paused(&mut controls, other, false).unwrap();
        assert_eq!(controls, with_pauses::<String>(&[paused]));
    }
    for text in ["None", "Acme(2)"] {
        let mut controls = with_pauses::<Option<String>>(&[]);
        set_paused(&mut controls, text, true).unwrap();
        assert_eq!(
            controls,
            with_pauses::<Option<String>>(&[&format!("{text:?}")])
        );
    }
    let nil = KeyCodec::UNTYPED.encode(&Value::Null).unwrap();
    assert!(!KeyPattern::written("None").matches(&nil));
    assert!(KeyPattern::shown("None").matches(&nil));
    assert_eq!(KeyPattern::written("0").readings().len(), 2);
}

macro_rules! key_types {
    ($($name:ident: $keys:expr;)*) => {proptest! {
        #![proptest_config(ProptestConfig::with_cases(12))]
        $(
            #[test]
            fn $name(key in $keys, other in $keys) {
                check(&key, &other, true);
            }
        )*
    }};
}

#[test]
fn a_text_within_a_key_is_not_taken_for_bytes() {
    let key = |text: &str| (text.to_owned(), Uuid([0; 16]));
    check(&key("0x41"), &key("other"), true);
}

key_types! {
    each_tool_accepts_a_number: any::<i64>();
    each_tool_accepts_a_number_of_128_bits: prop_oneof![0..3_u128, any::<u128>()];
    each_tool_accepts_text: text();
    each_tool_accepts_a_character: any::<char>();
    each_tool_accepts_an_option: proptest::option::of(text());
    each_tool_accepts_a_uuid: uuid();
    each_tool_accepts_an_ip_address: any::<IpAddr>();
    each_tool_accepts_a_list_of_bytes: vec(any::<u8>(), 0..20);
    each_tool_accepts_a_byte_string: vec(any::<u8>(), 0..20).prop_map(Bytes::from);
    each_tool_accepts_a_tuple: (text(), any::<bool>(), uuid());
    each_tool_accepts_a_struct: order(text());
    each_tool_accepts_nested_structs: order(order(uuid()));
    each_tool_accepts_an_enum: owner();
    each_tool_accepts_a_map: (any::<u8>(), owner()).prop_map(|entry| BTreeMap::from([entry]));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(12))]

    #[test]
    fn fields_that_could_be_swapped_are_never_taken_for_each_other(to in text(), from in text()) {
        let swapped = Chat { to: from.clone(), from: to.clone() };
        check(&Chat { to, from }, &swapped, false);
    }

    #[test]
    fn any_text_can_be_read(
        text in "([\\[\\]{}():,\"\\\\u0x1a ]|\"\\$map\"|\"\\$bytes\"|None){0,12}"
    ) {
        assert!(!KeyPattern::written(&text).readings().is_empty());
    }
}
