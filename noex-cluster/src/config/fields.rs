//! The fields that a file and the environment can set, and the form of their values.
use std::time::Duration;

use super::{ClusterConfig, ConfigError, Jitter, Preset};
use crate::secret::{Secret, SecretFile};

/// One field that a file and the environment can set.
pub(super) struct Field {
    /// The name in a file. The name of the variable is `NOEX_` and this name in capitals.
    pub(super) name: &'static str,
    /// Describes the form that the value must have. Shown in error messages.
    pub(super) rule: &'static str,
    /// Whether the value must not be shown in errors.
    pub(super) is_secret: bool,
    set: fn(&mut ClusterConfig, &Value<'_>) -> Result<(), FieldError>,
}

/// The value of a field in a file or a variable.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Value<'a> {
    /// A string.
    Text(&'a str),
    /// A number or a boolean, converted to a string.
    Plain(String),
    /// A list of strings.
    List(Vec<&'a str>),
}

/// The value of a field, and where in the file or the environment it was set.
pub(super) struct FieldValue<'a> {
    /// The name of the variable, or the file, line and field. Shown in error messages.
    pub(super) place: String,
    /// The value as it is shown in errors.
    pub(super) shown: &'a str,
    /// The value. `None` if it has a type that no field accepts.
    pub(super) value: Option<Value<'a>>,
}

/// Why a value can't be used.
enum FieldError {
    /// The value does not have the form that the field requires.
    Form,
    /// The form is correct, but using the value failed, for example because the secret file can't
    /// be read.
    Other(ConfigError),
}

const TEXT: &str = "must be a string";
const DURATION: &str = "must be a whole number with its unit, as in 500ms, 5s, 2m or 1h";
const SIZE: &str = "must be a whole number of bytes, or of KiB, MiB or GiB as in 16MiB";

/// All fields, in the order in which they are applied. `preset` comes before the fields that it
/// sets, so that they override it. `secret_file` comes before the secrets, because it clears the
/// secrets of a source with lower precedence.
pub(super) static FIELDS: [Field; 23] = [
    field("name", TEXT, |config, value| {
        text(value).map(|name| config.name = name)
    }),
    field("listen", TEXT, |config, value| {
        text(value).map(|host| config.listen = Some(host))
    }),
    field(
        "port",
        "must be a number from 0 to 65535",
        |config, value| parsed(value, number).map(|port| config.port = port),
    ),
    field("advertise", TEXT, |config, value| {
        text(value).map(|host| config.advertise = Some(host))
    }),
    field("seeds", "must be a list of strings", |config, value| {
        let seeds = list(value)?
            .into_iter()
            .map(str::trim)
            .filter(|seed| !seed.is_empty());
        config.seeds = seeds.map(str::to_owned).collect();
        Ok(())
    }),
    field("discovery_interval", DURATION, |config, value| {
        parsed(value, parse_duration).map(|interval| config.discovery_interval = interval)
    }),
    field(
        "secret_file",
        "must be the path of a file",
        |config, value| {
            let file = SecretFile::read(text(value)?.as_ref());
            config.secret_file = Some(file.map_err(|error| FieldError::Other(error.into()))?);
            config.secret = None;
            config.previous_secrets.clear();
            Ok(())
        },
    ),
    secret("secret", TEXT, |config, value| {
        config.secret = Some(Secret::new(text(value)?));
        config.secret_file = None;
        Ok(())
    }),
    secret(
        "previous_secrets",
        "must be a list of strings",
        |config, value| {
            config.previous_secrets = list(value)?.into_iter().map(Secret::new).collect();
            Ok(())
        },
    ),
    field("cluster_name", TEXT, |config, value| {
        text(value).map(|name| config.cluster_name = name)
    }),
    field(
        "insecure",
        "must be true or false, or 1 or 0",
        |config, value| parsed(value, boolean).map(|insecure| config.insecure = insecure),
    ),
    field(
        "preset",
        "must be lan, kubernetes, multi-region or unreliable",
        |config, value| {
            let preset = parsed(value, Preset::from_name)?;
            config.heartbeat_interval = preset.heartbeat_interval();
            config.miss_threshold = preset.miss_threshold();
            Ok(())
        },
    ),
    field("heartbeat_interval", DURATION, |config, value| {
        parsed(value, parse_duration).map(|interval| config.heartbeat_interval = interval)
    }),
    field(
        "miss_threshold",
        "must be a whole number, at least 2",
        |config, value| parsed(value, number).map(|threshold| config.miss_threshold = threshold),
    ),
    field(
        "observers",
        "must be a whole number, at least 1",
        |config, value| parsed(value, number).map(|count| config.observers = count),
    ),
    field("join_timeout", DURATION, |config, value| {
        parsed(value, parse_duration).map(|timeout| config.join_timeout = timeout)
    }),
    field("session_idle_timeout", DURATION, |config, value| {
        parsed(value, parse_duration).map(|timeout| config.session_idle_timeout = timeout)
    }),
    field("reconnect_base_delay", DURATION, |config, value| {
        parsed(value, parse_duration).map(|delay| config.reconnect.base = delay)
    }),
    field("reconnect_max_delay", DURATION, |config, value| {
        parsed(value, parse_duration).map(|delay| config.reconnect.max = delay)
    }),
    field(
        "reconnect_jitter",
        "must be full or off",
        |config, value| {
            parsed(value, Jitter::from_name).map(|jitter| config.reconnect.jitter = jitter)
        },
    ),
    field("message_size_max", SIZE, |config, value| {
        parsed(value, parse_size).map(|size| config.message_size_max = size)
    }),
    field("memory_budget", SIZE, |config, value| {
        parsed(value, parse_size).map(|size| config.memory_budget = Some(size))
    }),
    field("send_queue_size_max", SIZE, |config, value| {
        parsed(value, parse_size).map(|size| config.send_queue_size_max = size)
    }),
];

/// Applies all fields that the source sets, and leaves the others unchanged.
pub(super) fn apply<'a>(
    config: &mut ClusterConfig,
    source: impl Fn(&Field) -> Option<FieldValue<'a>>,
) -> Result<(), ConfigError> {
    let mut secret_file: Option<String> = None;
    for field in &FIELDS {
        let Some(given) = source(field) else {
            continue;
        };
        let set = given.value.as_ref().ok_or(FieldError::Form);
        match set.and_then(|value| (field.set)(config, value)) {
            Ok(()) => {}
            Err(FieldError::Other(error)) => return Err(error),
            Err(FieldError::Form) => {
                let shown = if field.is_secret { "***" } else { given.shown };
                return Err(ConfigError::Form {
                    place: given.place,
                    value: shown.to_owned(),
                    rule: field.rule,
                });
            }
        }
        if field.name == "secret_file" {
            secret_file = Some(given.place);
        } else if let ("secret" | "previous_secrets", Some(first)) = (field.name, &secret_file) {
            let (first, second) = (first.clone(), given.place);
            return Err(ConfigError::SecretTwice { first, second });
        }
    }
    Ok(())
}

/// The name in `known` that is most similar to `name`, and their edit distance.
pub(super) fn nearest<'a>(
    name: &str,
    known: impl IntoIterator<Item = &'a str>,
) -> Option<(&'a str, usize)> {
    let distance = |known: &'a str| (known, strsim::damerau_levenshtein(name, known));
    let known = known.into_iter().map(distance);
    known.min_by_key(|(_, distance)| *distance)
}

/// The names of all fields.
pub(super) fn names() -> impl Iterator<Item = &'static str> {
    FIELDS.iter().map(|field| field.name)
}

type Set = fn(&mut ClusterConfig, &Value<'_>) -> Result<(), FieldError>;

const fn field(name: &'static str, rule: &'static str, set: Set) -> Field {
    Field {
        name,
        rule,
        is_secret: false,
        set,
    }
}

const fn secret(name: &'static str, rule: &'static str, set: Set) -> Field {
    Field {
        is_secret: true,
        ..field(name, rule, set)
    }
}

fn text(value: &Value<'_>) -> Result<String, FieldError> {
    match value {
        Value::Text(text) => Ok((*text).to_owned()),
        Value::Plain(_) | Value::List(_) => Err(FieldError::Form),
    }
}

fn parsed<T>(value: &Value<'_>, parse: impl Fn(&str) -> Option<T>) -> Result<T, FieldError> {
    match value {
        Value::Text(text) => parse(text).ok_or(FieldError::Form),
        Value::Plain(plain) => parse(plain).ok_or(FieldError::Form),
        Value::List(_) => Err(FieldError::Form),
    }
}

/// The elements of a list. In a single string they are separated by commas; an empty string is an
/// empty list.
fn list<'v>(value: &'v Value<'_>) -> Result<Vec<&'v str>, FieldError> {
    match value {
        Value::Text("") => Ok(Vec::new()),
        Value::Text(text) => Ok(text.split(',').collect()),
        Value::List(texts) => Ok(texts.clone()),
        Value::Plain(_) => Err(FieldError::Form),
    }
}

fn number<N: std::str::FromStr>(text: &str) -> Option<N> {
    text.parse().ok()
}

fn boolean(text: &str) -> Option<bool> {
    match text {
        "1" | "true" => Some(true),
        "0" | "false" => Some(false),
        _ => None,
    }
}

/// Parses a whole number that is followed by a unit.
pub(super) fn parse_duration(text: &str) -> Option<Duration> {
    let digits = text.bytes().take_while(u8::is_ascii_digit).count();
    let (number, unit) = text.split_at_checked(digits)?;
    let number: u64 = number.parse().ok()?;
    match unit {
        "ms" => Some(Duration::from_millis(number)),
        "s" => Some(Duration::from_secs(number)),
        "m" => number.checked_mul(60).map(Duration::from_secs),
        "h" => number.checked_mul(3600).map(Duration::from_secs),
        _ => None,
    }
}

/// Parses a size: a whole number of bytes, or of the unit that follows it.
pub(super) fn parse_size(text: &str) -> Option<usize> {
    let digits = text.bytes().take_while(u8::is_ascii_digit).count();
    let (number, unit) = text.split_at_checked(digits)?;
    let number: usize = number.parse().ok()?;
    let shift = match unit {
        "" => 0,
        "KiB" => 10,
        "MiB" => 20,
        "GiB" => 30,
        _ => return None,
    };
    number.checked_mul(1 << shift)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_is_a_whole_number_with_a_unit() {
        assert_eq!(parse_duration("500ms"), Some(Duration::from_millis(500)));
        assert_eq!(parse_duration("5s"), Some(Duration::from_secs(5)));
        assert_eq!(parse_duration("2m"), Some(Duration::from_secs(120)));
        assert_eq!(parse_duration("1h"), Some(Duration::from_secs(3600)));
    }

    #[test]
    fn any_other_text_is_refused_as_a_duration() {
        for text in [
            "",
            "5",
            "s",
            "5 s",
            "-5s",
            "1.5s",
            "5sec",
            "99999999999999999999s",
            "5š",
        ] {
            assert_eq!(parse_duration(text), None, "{text}");
        }
        assert_eq!(parse_duration("18446744073709551615h"), None);
    }

    #[test]
    fn a_size_is_a_whole_number_with_a_unit_or_a_number_of_bytes() {
        for (text, size) in [
            ("0", 0),
            ("70000", 70_000),
            ("64KiB", 64 << 10),
            ("16MiB", 16 << 20),
            ("1GiB", 1 << 30),
        ] {
            assert_eq!(parse_size(text), Some(size), "{text}");
        }
    }

    #[test]
    fn any_other_text_is_refused_as_a_size() {
        for text in [
            "",
            "MiB",
            "-1",
            "1.5MiB",
            "1 MiB",
            "1MB",
            "1mib",
            "1š",
            "99999999999999999999",
            "18446744073709551615GiB",
        ] {
            assert_eq!(parse_size(text), None, "{text}");
        }
    }
}
