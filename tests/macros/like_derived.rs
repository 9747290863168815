//! The generated serde of messages behaves like serde's derives, also in other formats.

use noex::prelude::*;
use noex_core::Wire;
use noex_core::codec::{canonical, decode_value, encode_state};

struct Shop;

#[noex::server]
impl Shop {
    fn init(_: ()) -> Self {
        Self
    }

    #[cast]
    fn ring(&mut self) {}

    #[cast]
    #[serde(rename = "buy", alias = "add")]
    fn order(&mut self, r#type: u8, #[serde(alias = "hint")] note: Option<String>) {
        drop((r#type, note));
    }

    #[cast]
    fn pay(&mut self, #[serde(rename = "cents")] _amount: u8) {}
}

type Generated = <Shop as GenServer>::Cast;

mod derived {
    #[derive(serde::Serialize, serde::Deserialize)]
    #[serde(rename(deserialize = "$noex::Message"))]
    pub(super) enum ShopCast {
        Ring,
        #[serde(rename = "Buy", alias = "Add")]
        Order {
            r#type: u8,
            #[serde(alias = "hint")]
            note: Option<String>,
        },
        Pay {
            cents: u8,
        },
    }
}

/// Returns the encodings of a message, or the error.
fn outcome<T: Wire, E: ToString>(decoded: Result<T, E>) -> String {
    match decoded {
        Ok(cast) => {
            let json = serde_json::to_string(&cast);
            format!("{json:?} {:?} {:?}", encode_state(&cast), canonical(&cast))
        }
        Err(error) => error.to_string(),
    }
}

#[test]
fn a_message_has_the_values_and_errors_of_the_derives_in_json_and_in_the_codec() {
    for text in [
        r#""Ring""#,
        r#""Buy""#,
        r#""Sell""#,
        r#"{"Ring": null}"#,
        r#"{"Ring": {"new": 1}}"#,
        r#"{"Buy": {"type": 1, "note": "a"}}"#,
        r#"{"Add": {"hint": "a", "new": [], "type": 1}}"#,
        r#"{"Buy": {"type": 1}}"#,
        r#"{"Buy": {"note": "a"}}"#,
        r#"{"Buy": {"type": 1, "note": "a", "hint": "b"}}"#,
        r#"{"Buy": {"type": "a"}}"#,
        r#"{"Buy": [1, "a"]}"#,
        r#"{"Buy": [1]}"#,
        r#"{"Buy": true}"#,
        r#"{"Pay": {"cents": 1}}"#,
        r#"{"Pay": []}"#,
        r#"{"Pay": [1, 2]}"#,
        "[]",
    ] {
        assert_eq!(
            outcome(serde_json::from_str::<Generated>(text)),
            outcome(serde_json::from_str::<derived::ShopCast>(text)),
        );
        let value: serde_json::Value = serde_json::from_str(text).unwrap();
        assert_decodes_alike(&encode_state(&value).unwrap());
    }
}

#[test]
fn numbers_and_byte_strings_stand_for_names_and_fields_as_in_the_derives() {
    assert_decodes_alike(b"\x00");
    assert_decodes_alike(b"\x03");
    assert_decodes_alike(b"\xa1\xff");
    assert_decodes_alike(b"\x81\x01\x82\x00\x07\x02\x08");
    assert_decodes_alike(b"\x81\xc4\x03Pay\x81\xc4\x05cents\x07");
    assert_decodes_alike(b"\x81\xa3Pay\x81\xc3\x07");
    assert_decodes_alike(b"\x81\xa3Pay\xc4\x01\x07");
    assert_decodes_alike(b"\x81\xa3Pay\xc4\x02\x07\x08");
}

#[track_caller]
fn assert_decodes_alike(bytes: &[u8]) {
    assert_eq!(
        outcome(decode_value::<Generated>(bytes)),
        outcome(decode_value::<derived::ShopCast>(bytes)),
    );
}
