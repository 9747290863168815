//! The fields that a file and the environment can set, and the form of their values.

use std::net::Ipv6Addr;

use noex_core::report;
use noex_core::setting::{self, clean, is_blank};
use noex_core::units::{parse_duration, parse_size};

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
const TEXTS: &str = "must be a list of strings";
const FLAG: &str = "must be true or false, or 1 or 0";
const DURATION: &str = "must be a number with its unit, as in 500ms, 1.5s, 1m30s or 1h";
const SIZE: &str = "must be a number of bytes, or of KiB, MiB or GiB as in 16MiB; units such as \
                    MB and M are ambiguous";

/// All fields, in the order in which they are applied. `preset` comes before the fields that it
/// sets, so that they override it. `secret_file` comes before the secrets, because it clears the
/// secrets of a source with lower precedence.
pub(super) static FIELDS: [Field; 25] = [
    field("name", TEXT, |config, value| {
        config.name = text(value)?;
        Ok(())
    }),
    field("listen", TEXT, |config, value| {
        config.listen = Some(text(value)?);
        Ok(())
    }),
    field(
        "port",
        "must be a number from 0 to 65535",
        |config, value| {
            config.port = parsed(value, number)?;
            config.is_port_chosen = true;
            Ok(())
        },
    ),
    field("advertise", TEXT, |config, value| {
        config.advertise = Some(text(value)?);
        Ok(())
    }),
    field("seeds", TEXTS, |config, value| {
        config.seeds = seeds(value)?;
        Ok(())
    }),
    field("discovery_interval", DURATION, |config, value| {
        config.discovery_interval = parsed(value, parse_duration)?;
        Ok(())
    }),
    field(
        "secret_file",
        "must be the path of a file",
        |config, value| {
            let path = written(value)?;
            let file = SecretFile::read(setting::path(path, clean(path)));
            config.secret_file = Some(file.map_err(|error| FieldError::Other(error.into()))?);
            config.secret = None;
            config.previous_secrets.clear();
            Ok(())
        },
    ),
    secret("secret", TEXT, |config, value| {
        config.secret = Some(Secret::new(written(value)?));
        config.secret_file = None;
        Ok(())
    }),
    secret("previous_secrets", TEXTS, |config, value| {
        config.previous_secrets = secrets(value)?;
        Ok(())
    }),
    field("cluster_name", TEXT, |config, value| {
        config.cluster_name = cluster_name(value)?;
        Ok(())
    }),
    field("insecure", FLAG, |config, value| {
        config.insecure = parsed(value, boolean)?;
        Ok(())
    }),
    field("behind_proxy", FLAG, |config, value| {
        config.behind_proxy = parsed(value, boolean)?;
        Ok(())
    }),
    field("counts_in_partition", FLAG, |config, value| {
        config.counts_in_partition = parsed(value, boolean)?;
        Ok(())
    }),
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
        config.heartbeat_interval = parsed(value, parse_duration)?;
        Ok(())
    }),
    field(
        "miss_threshold",
        "must be a whole number, at least 2",
        |config, value| {
            config.miss_threshold = parsed(value, number)?;
            Ok(())
        },
    ),
    field(
        "observers",
        "must be a whole number, at least 1",
        |config, value| {
            config.observers = parsed(value, number)?;
            Ok(())
        },
    ),
    field("join_timeout", DURATION, |config, value| {
        config.join_timeout = parsed(value, parse_duration)?;
        Ok(())
    }),
    field("session_idle_timeout", DURATION, |config, value| {
        config.session_idle_timeout = parsed(value, parse_duration)?;
        Ok(())
    }),
    field("reconnect_base_delay", DURATION, |config, value| {
        config.reconnect.base = parsed(value, parse_duration)?;
        Ok(())
    }),
    field("reconnect_max_delay", DURATION, |config, value| {
        config.reconnect.max = parsed(value, parse_duration)?;
        Ok(())
    }),
    field(
        "reconnect_jitter",
        "must be full or off",
        |config, value| {
            config.reconnect.jitter = parsed(value, jitter)?;
            Ok(())
        },
    ),
    field("message_size_max", SIZE, |config, value| {
        config.message_size_max = parsed(value, parse_size)?;
        Ok(())
    }),
    field("memory_budget", SIZE, |config, value| {
        config.memory_budget = Some(parsed(value, parse_size)?);
        Ok(())
    }),
    field("send_queue_size_max", SIZE, |config, value| {
        config.send_queue_size_max = parsed(value, parse_size)?;
        Ok(())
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
        } else if matches!(field.name, "secret" | "previous_secrets")
            && let Some(first) = &secret_file
        {
            let first = first.clone();
            let second = given.place;
            return Err(ConfigError::SecretTwice { first, second });
        }
    }
    Ok(())
}

/// The name in `known` that is most similar to `name` in lower case, and their edit distance.
pub(super) fn nearest<'a>(
    name: &str,
    known: impl IntoIterator<Item = &'a str>,
) -> Option<(&'a str, usize)> {
    let name = name.to_ascii_lowercase();
    let distance = |known: &'a str| (known, strsim::damerau_levenshtein(&name, known));
    known
        .into_iter()
        .map(distance)
        .min_by_key(|(_, distance)| *distance)
}

/// Returns the field that `name` means, if it is a common synonym. By edit distance alone,
/// `clusterSecret` would be taken for `cluster_name`.
pub(super) fn field_for_synonym(name: &str) -> Option<&'static str> {
    match name.replace(['_', '-'], "").to_ascii_lowercase().as_str() {
        "nodename" => Some("name"),
        "seednodes" | "clusterseeds" => Some("seeds"),
        "clustersecret" => Some("secret"),
        "clustersecretfile" => Some("secret_file"),
        "heartbeatmissthreshold" => Some("miss_threshold"),
        _ => None,
    }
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

fn written<'v>(value: &'v Value<'_>) -> Result<&'v str, FieldError> {
    match value {
        Value::Text(text) => Ok(text),
        Value::Plain(_) | Value::List(_) => Err(FieldError::Form),
    }
}

fn text(value: &Value<'_>) -> Result<String, FieldError> {
    written(value).map(|text| clean(text).to_owned())
}

fn parsed<T>(value: &Value<'_>, parse: impl Fn(&str) -> Option<T>) -> Result<T, FieldError> {
    match value {
        Value::Text(text) => parse(&clean(text).to_lowercase()).ok_or(FieldError::Form),
        Value::Plain(plain) => parse(plain).ok_or(FieldError::Form),
        Value::List(_) => Err(FieldError::Form),
    }
}

/// The name of the cluster is not cleaned, because it is an input to the keys: a node with the
/// cleaned name could not join a cluster that runs with the written one.
fn cluster_name(value: &Value<'_>) -> Result<String, FieldError> {
    let name = written(value)?;
    if name != clean(name) {
        report!(
            warn,
            EventKind::BadSetting,
            cluster = name,
            "cluster name has blanks or quotes around it: using it as it is; nodes with the name \
             without them are refused"
        );
    }
    Ok(name.to_owned())
}

/// In a single string, seeds are separated by commas, semicolons or blanks. The string may have
/// the brackets of a list around it.
fn seeds(value: &Value<'_>) -> Result<Vec<String>, FieldError> {
    let seeds = match value {
        Value::Text(text) => {
            let text = clean(text);
            let list = match text
                .strip_prefix('[')
                .and_then(|rest| rest.strip_suffix(']'))
            {
                // `[::1]` is not a list, but an address without a port.
                Some(inner) if inner.parse::<Ipv6Addr>().is_err() => inner,
                Some(_) | None => text,
            };
            let is_separator = |symbol| symbol == ',' || symbol == ';' || is_blank(symbol);
            list.split(is_separator).collect()
        }
        Value::List(texts) => texts.clone(),
        Value::Plain(_) => return Err(FieldError::Form),
    };
    let seeds = seeds.into_iter().map(clean).filter(|seed| !seed.is_empty());
    Ok(seeds.map(str::to_owned).collect())
}

/// In a single string, secrets are separated by commas. `SecretRules` trims them.
fn secrets(value: &Value<'_>) -> Result<Vec<Secret>, FieldError> {
    match value {
        Value::Text(text) => {
            let secrets = text.split(',').filter(|secret| !clean(secret).is_empty());
            Ok(secrets.map(Secret::new).collect())
        }
        Value::List(texts) => Ok(texts.iter().copied().map(Secret::new).collect()),
        Value::Plain(_) => Err(FieldError::Form),
    }
}

fn number<N: std::str::FromStr>(text: &str) -> Option<N> {
    text.parse().ok()
}

fn boolean(text: &str) -> Option<bool> {
    match text {
        "1" | "true" | "yes" | "y" | "on" => Some(true),
        "0" | "false" | "no" | "n" | "off" => Some(false),
        _ => None,
    }
}

/// Also accepts booleans, because YAML turns `off` into `false`.
fn jitter(text: &str) -> Option<Jitter> {
    match (text, boolean(text)) {
        ("full", _) | (_, Some(true)) => Some(Jitter::Full),
        ("none", _) | (_, Some(false)) => Some(Jitter::Off),
        (_, None) => None,
    }
}
