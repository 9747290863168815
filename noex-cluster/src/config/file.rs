//! Reads a `ClusterConfig` from a TOML file.
//!
//! The errors of serde quote the wrong line, and that line can contain the secret. So this module
//! parses the file into a tree with positions, and writes its own errors.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use toml::Spanned;
use toml::de::{DeString, DeTable, DeValue};
use zeroize::Zeroizing;

use super::fields::{FieldValue, Value, apply, field_for_synonym, names, nearest};
use super::text_file::decode;
use super::{ClusterConfig, ConfigError, stray_character};

/// The maximum size of a configuration file, in bytes. A longer file is probably not a
/// configuration.
const FILE_SIZE_MAX: u32 = 1 << 20;

impl ClusterConfig {
    /// Reads a configuration from a TOML string.
    ///
    /// | field | type | description | default |
    /// |---|---|---|---|
    /// | `name` | string | [name](Self::name) of the node | `noex` |
    /// | `listen` | string | [listen host](Self::listen) | `127.0.0.1`; `0.0.0.0` with a secret |
    /// | `port` | number | [port](Self::port) to listen on | 4369 |
    /// | `advertise` | string | [address](Self::advertise) to advertise | detected at startup |
    /// | `seeds` | list | [seeds](Self::seed) of the cluster | none |
    /// | `discovery_interval` | duration | lookup [interval](Self::discovery_interval) | `"10s"` |
    /// | `secret` | string | [secret](Self::secret) of the cluster | none |
    /// | `secret_file` | string | path of the [secret file](Self::secret_file) | none |
    /// | `previous_secrets` | list | [older secrets](Self::previous_secret) | none |
    /// | `cluster_name` | string | [name](Self::cluster_name) of the cluster | `noex` |
    /// | `insecure` | boolean | allows running [without a secret](Self::insecure) | `false` |
    /// | `preset` | string | [preset](Self::preset), such as `multi-region` | `kubernetes` |
    /// | `heartbeat_interval` | duration | [heartbeat period](Self::heartbeat_interval) | `"5s"` |
    /// | `miss_threshold` | number | [threshold](Self::miss_threshold) for missed heartbeats | 3 |
    /// | `behind_proxy` | boolean | whether nodes use a [proxy](Self::behind_proxy) | `false` |
    /// | `counts_in_partition` | boolean | [node is counted](Self::counts_in_partition) | `true` |
    /// | `observers` | number | number of nodes that [monitor](Self::observers) each node | 8 |
    /// | `join_timeout` | duration | [timeout](Self::join_timeout) for joining | `"10s"` |
    /// | `session_idle_timeout` | duration | [idle timeout](Self::session_idle_timeout) | `"5m"` |
    /// | `reconnect_base_delay` | duration | [initial delay](Self::reconnect_base_delay) | `"1s"` |
    /// | `reconnect_max_delay` | duration | [maximum delay](Self::reconnect_max_delay) | `"30s"` |
    /// | `reconnect_jitter` | string | [`full` or `off`](Self::reconnect_jitter) | `full` |
    /// | `message_size_max` | size | [message size limit](Self::message_size_max) | `"16392KiB"` |
    /// | `memory_budget` | size | [mailbox memory limit](Self::memory_budget) | 1/8 of memory |
    /// | `send_queue_size_max` | size | [send queue limit](Self::send_queue_size_max) | `"64MiB"` |
    ///
    /// A duration is a string with a unit: `"500ms"`, `"1.5s"`, `"1m30s"` or `"1h"`. A size is a
    /// number of bytes or a string such as `"16MiB"` or `"512Mi"`.
    ///
    /// # Errors
    /// Returns a [`ConfigError`] if a value is malformed or a field is unknown. The error names the
    /// line, the field, the value, and the rule that the value violates.
    /// [`validate`](Self::validate) checks everything else.
    ///
    /// # Examples
    /// ```
    /// use noex::cluster::ClusterConfig;
    ///
    /// let config = ClusterConfig::from_toml(
    ///     r#"
    ///         name = "worker"
    ///         seeds = ["seed1@10.0.0.1:4369", "seed2@10.0.0.2:4369"]
    ///         secret = "at least sixteen bytes"
    ///         preset = "lan"
    ///     "#,
    /// )?;
    /// let mistyped = ClusterConfig::from_toml("prot = 4369").unwrap_err();
    /// assert_eq!(
    ///     mistyped.to_string(),
    ///     "line 1: prot: there is no such field; the nearest is port"
    /// );
    ///
    /// // `from_file` reads the same format from a file.
    /// let missing = ClusterConfig::from_file("no-such-file.toml").unwrap_err();
    /// assert!(matches!(missing, noex::cluster::ConfigError::File { .. }));
    /// # Ok::<(), noex::cluster::ConfigError>(())
    /// ```
    pub fn from_toml(text: &str) -> Result<Self, ConfigError> {
        let mut config = Self::new("noex");
        config.read_toml(text, &|line| format!("line {line}"))?;
        Ok(config)
    }

    /// Reads a configuration from a TOML file. See [`from_toml`](Self::from_toml) for the supported
    /// fields. The file must be UTF-8, or UTF-16 with a byte order mark.
    ///
    /// # Errors
    /// Returns [`ConfigError::File`] if the file can't be read or is larger than 1 MiB. Other
    /// errors are the same as for [`from_toml`](Self::from_toml). Every error includes the path.
    ///
    /// # Examples
    /// See [`from_toml`](Self::from_toml).
    pub fn from_file(path: impl AsRef<Path>) -> Result<Self, ConfigError> {
        let mut config = Self::new("noex");
        config.read_file(path.as_ref())?;
        Ok(config)
    }

    /// Applies the fields that the file sets, and leaves the others unchanged.
    pub(super) fn read_file(&mut self, path: &Path) -> Result<(), ConfigError> {
        let text = read(path).map_err(|source| ConfigError::File {
            path: path.to_owned(),
            source,
        })?;
        self.read_toml(&text, &|line| format!("{}:{line}", path.display()))
    }

    /// Applies the fields that the text sets. `place_of` turns a line number into the location that
    /// error messages show.
    fn read_toml(
        &mut self,
        text: &str,
        place_of: &dyn Fn(usize) -> String,
    ) -> Result<(), ConfigError> {
        let table = DeTable::parse(text).map_err(|error| {
            let (offset, message) = stray_character::find(text).unwrap_or_else(|| {
                let offset = error.span().unwrap_or_default().start;
                (offset, error.message().to_owned())
            });
            let place = place_of(line(text, offset));
            ConfigError::Toml { place, message }
        })?;
        let fields = table.get_ref();
        let place = |key: &Spanned<DeString<'_>>| {
            let line = place_of(line(text, key.span().start));
            format!("{line}: {}", key.get_ref().escape_debug())
        };

        for (key, _) in fields {
            let name = key.get_ref();
            if !names().any(|known| known == name) {
                let nearest = nearest(name, names()).map_or("", |(nearest, _)| nearest);
                return Err(ConfigError::Unknown {
                    place: place(key),
                    nearest: field_for_synonym(name).unwrap_or(nearest).to_owned(),
                });
            }
        }

        apply(self, |field| {
            let (key, value) = fields.iter().find(|(key, _)| key.get_ref() == field.name)?;
            Some(FieldValue {
                place: place(key),
                shown: match value.get_ref() {
                    DeValue::String(shown) => shown,
                    _ => text.get(value.span()).unwrap_or_default(),
                },
                value: value_of(value.get_ref()),
            })
        })
    }
}

/// Returns the number of the line that contains the byte at `offset`, counted from 1.
fn line(text: &str, offset: usize) -> usize {
    let bytes = text.bytes().take(offset);
    1 + bytes.filter(|byte| *byte == b'\n').count()
}

/// Reads the whole file. It may contain a secret, so the buffer is cleared on drop.
fn read(path: &Path) -> io::Result<Zeroizing<String>> {
    let file = File::open(path)?;
    let size_max = u64::from(FILE_SIZE_MAX);
    // Allocate the full size up front, because reallocating would leave copies of the secret in
    // memory.
    let size = file.metadata()?.len().min(size_max);
    let reserved = usize::try_from(size).unwrap_or(0) + 1;
    let mut bytes = Zeroizing::new(Vec::with_capacity(reserved));
    let length = file.take(size_max + 1).read_to_end(&mut bytes)?;
    if !u64::try_from(length).is_ok_and(|length| length <= size_max) {
        let kind = io::ErrorKind::FileTooLarge;
        return Err(io::Error::new(kind, "it is longer than 1 MiB"));
    }
    // Zeros are the sign of UTF-16 without a byte order mark.
    let text = decode(&bytes).filter(|text| !text.contains('\0'));
    let kind = io::ErrorKind::InvalidData;
    text.ok_or_else(|| io::Error::new(kind, "it has an unknown encoding; save it as UTF-8"))
}

fn value_of<'v>(value: &'v DeValue<'_>) -> Option<Value<'v>> {
    match value {
        DeValue::String(text) => Some(Value::Text(text)),
        DeValue::Array(values) => {
            let texts = values.iter().map(|value| value.get_ref().as_str());
            Some(Value::List(texts.collect::<Option<_>>()?))
        }
        DeValue::Integer(integer) => {
            let number = i128::from_str_radix(integer.as_str(), integer.radix());
            Some(Value::Plain(number.ok()?.to_string()))
        }
        DeValue::Boolean(boolean) => Some(Value::Plain(boolean.to_string())),
        DeValue::Float(_) | DeValue::Datetime(_) | DeValue::Table(_) => None,
    }
}
