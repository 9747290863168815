//! Pure: the name of the cast in a stored message. It is read without the type of the cast, so it is
//! also known for a message that the program can't decode.

use noex_core::codec::{FromPart, Part, decode_value, read_untyped};
use noex_gen_server::durable::stored_cast_of;
use serde::{Deserialize, Deserializer};

/// The maximum size of a name. A longer text is the data of a cast that is not an enum.
const NAME_SIZE_MAX: usize = 128;

/// Returns the name of the method for the message with this `data`, such as `send_mail`.
pub(crate) fn cast_name(data: &[u8]) -> Option<String> {
    let variant = variant_of(data)?;
    let mut name = String::new();
    for letter in variant.trim_start_matches('_').chars() {
        if letter.is_uppercase() && !name.is_empty() && !name.ends_with('_') {
            name.push('_');
        }
        name.extend(letter.to_lowercase());
    }
    Some(name)
}

/// Returns `true` if `name` is the method or the variant of the message with this `data`.
pub(crate) fn has_cast(data: &[u8], name: &str) -> bool {
    variant_of(data).is_some_and(|variant| camel_case(&variant) == camel_case(name))
}

fn variant_of(data: &[u8]) -> Option<String> {
    #[derive(Deserialize)]
    struct Data {
        cast: Variant,
    }
    let data: Data = decode_value(&stored_cast_of(data)).ok()?;
    data.cast.0
}

/// Converts `send_mail` to `SendMail`, as the macros do for the variant of a method.
fn camel_case(name: &str) -> String {
    let mut camel = String::new();
    for word in name.split('_') {
        let mut letters = word.chars();
        if let Some(first) = letters.next() {
            camel.extend(first.to_uppercase());
        }
        camel.extend(letters);
    }
    camel
}

/// The name of a value, if it is encoded like a variant: as a text, or as a map with one entry.
struct Variant(Option<String>);

impl<'de> Deserialize<'de> for Variant {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        read_untyped(deserializer)
    }
}

impl FromPart for Variant {
    fn from_part(part: Part<'_, Self>) -> Option<Self> {
        Some(match part {
            Part::Text(text) if is_name(text) => Self(Some(text.into())),
            Part::Map(mut entries) if entries.len() == 1 => entries.remove(0).0,
            _no_variant => Self(None),
        })
    }
}

fn is_name(text: &str) -> bool {
    let is_allowed = |letter: char| letter.is_alphanumeric() || letter == '_';
    (1..=NAME_SIZE_MAX).contains(&text.len()) && text.chars().all(is_allowed)
}

#[cfg(test)]
mod tests {
    use noex_core::codec::encode_value;
    use serde_json::json;

    use super::*;

    #[test]
    fn a_cast_is_found_by_its_method_its_variant_and_the_name_that_is_shown() {
        for (method, variant, shown) in [
            ("send_mail", "SendMail", "send_mail"),
            ("step_2", "Step2", "step2"),
            ("_2fa", "_2fa", "2fa"),
            ("to_a_b", "ToAB", "to_a_b"),
        ] {
            for cast in [json!(variant), json!({ variant: { "to": "ann" } })] {
                let data = encode_value(&json!({ "cast": cast, "trace": "t" })).unwrap();
                assert_eq!(cast_name(&data).as_deref(), Some(shown));
                for name in [method, variant, shown] {
                    assert!(has_cast(&data, name), "{name}");
                }
                for name in ["", "send", "sendmail"] {
                    assert!(!has_cast(&data, name), "{name}");
                }
            }
        }
    }

    #[test]
    fn data_that_is_no_variant_has_no_name() {
        assert_eq!(cast_name(&[0xc1]), None);
        for cast in [json!(7), json!("two words"), json!({ "a": 1, "b": 2 })] {
            let data = encode_value(&json!({ "cast": cast })).unwrap();
            assert_eq!(cast_name(&data), None);
        }
    }
}
