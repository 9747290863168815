//! Reads a `ClusterConfig` from environment variables, and from the file that one of them names.
//!
//! A variable that starts with `NOEX_` counts as a typo if it differs from a known one by one
//! letter, or by a few if the name is long. Any other one belongs to something else, such as a
//! service of Kubernetes.

use std::env::{self, VarError};

use noex_core::report;
use noex_core::setting::{self, clean};
use noex_core::sorted::SortedMap;
use zeroize::Zeroizing;

use super::fields::{FIELDS, FieldValue, Value, apply, names};
use super::variable_names::{self, is_service_link, variable_of};
use super::{ClusterConfig, ConfigError};

/// The variable with the path of the configuration file.
const FILE: &str = "NOEX_CONFIG";

/// The variable that provides the node's name if no other source sets a name.
const HOST: &str = "HOSTNAME";

impl ClusterConfig {
    /// Reads a configuration from environment variables and from the file specified by
    /// `NOEX_CONFIG`.
    ///
    /// Each field listed under [`from_toml`](Self::from_toml) has a corresponding environment
    /// variable. For example, the variable for `heartbeat_interval` is `NOEX_HEARTBEAT_INTERVAL`.
    /// The elements of a list are separated by commas. Whitespace and quotes around a value are
    /// ignored.
    ///
    /// An empty variable is treated as unset, unless it is one of the variables for secrets. noex
    /// also ignores the variables that Kubernetes or a Docker link sets for a service named `noex`,
    /// such as `NOEX_PORT=tcp://10.0.0.7:80`.
    ///
    /// Environment variables override the file, and the [methods](Self) that you call on the result
    /// override both. A list set in an environment variable replaces the entire list from the file.
    /// Likewise, a preset set in an environment variable replaces the heartbeat interval and miss
    /// threshold from the file.
    ///
    /// The node name defaults to the host name in `HOSTNAME`. If there is none, the default is
    /// `noex`.
    ///
    /// In a few cases, surrounding spaces and quotes can count as part of a value, also in the
    /// variables that `#[noex::main]` reads:
    ///
    /// - For `NOEX_HTTP_TOKEN`, the node accepts both the exact value and the trimmed one.
    /// - A path or store address is not trimmed if a file or database with the untrimmed name
    ///   exists.
    /// - `cluster_name` is never trimmed.
    ///
    /// # Errors
    /// Returns a [`ConfigError`] if a value is malformed. The error names the variable (or the file
    /// and line), the value, and the rule that the value violates. A variable name that closely
    /// resembles a known name is also an error, because it is probably a typo.
    /// [`validate`](Self::validate) checks everything else.
    ///
    /// # Examples
    /// ```
    /// use noex::cluster::{ClusterConfig, ConfigError};
    ///
    /// /// For `#[noex::main(config = cluster_config)]`.
    /// fn cluster_config() -> Result<ClusterConfig, ConfigError> {
    ///     ClusterConfig::from_env()?.name("api").secret_file("/run/secrets/cluster")
    /// }
    ///
    /// // A test can pass the variables without changing the environment.
    /// let config = ClusterConfig::from_vars(|variable| match variable {
    ///     "NOEX_PORT" => Some("4370".to_owned()),
    ///     _ => None,
    /// })?;
    /// assert_eq!(config.validate()?.port, 4370);
    /// # Ok::<(), ConfigError>(())
    /// ```
    pub fn from_env() -> Result<Self, ConfigError> {
        for (variable, value) in env::vars_os() {
            let value = Zeroizing::new(value.into_string().unwrap_or_default());
            // Skip names that are not valid UTF-8: they can't be a typo of a known variable.
            let Some(variable) = variable.to_str() else {
                continue;
            };
            if is_service_link(variable, &value) {
                continue;
            }
            variable_names::check(variable)?;
            if let Some(nearest) = variable_names::intended(variable) {
                report!(
                    warn,
                    EventKind::BadSetting,
                    variable,
                    nearest,
                    "unknown variable: ignoring it; check its name"
                );
            }
        }

        for variable in names()
            .map(variable_of)
            .chain([FILE.to_owned(), HOST.to_owned()])
        {
            if matches!(env::var(&variable), Err(VarError::NotUnicode(_))) {
                return Err(ConfigError::NotText(variable));
            }
        }

        Self::from_vars(|variable| env::var(variable).ok())
    }

    /// Reads a configuration like [`from_env`](Self::from_env), but calls `lookup` to get the value
    /// of each variable.
    ///
    /// # Errors
    /// Returns the same errors as [`from_env`](Self::from_env), except that misspelled variable
    /// names are not detected, because only known names are looked up.
    ///
    /// # Examples
    /// See [`from_env`](Self::from_env).
    pub fn from_vars(lookup: impl Fn(&str) -> Option<String>) -> Result<Self, ConfigError> {
        let set = |variable: &str| lookup(variable).filter(|value| !clean(value).is_empty());
        let mut config = Self::new(set(HOST).as_deref().map_or("noex", clean));
        if let Some(path) = set(FILE) {
            config.read_file(setting::path(&path, clean(&path)))?;
        }

        let has_secret_file = set(&variable_of("secret_file")).is_some();
        // The memory of all values is cleared on drop, because some of them are secrets.
        let values: SortedMap<&str, Zeroizing<String>> = FIELDS
            .iter()
            .filter_map(|field| {
                let variable = variable_of(field.name);
                let value = Zeroizing::new(lookup(&variable)?);
                let is_set = match field.name {
                    _ if is_service_link(&variable, &value) => {
                        noex_core::debug!(variable, "variable of a service link: ignoring it");
                        false
                    }
                    // An empty secret must not result in a node without a secret.
                    _ if field.is_secret && !has_secret_file => true,
                    "cluster_name" => !value.is_empty(),
                    _ => !clean(&value).is_empty(),
                };
                if is_set {
                    Some((field.name, value))
                } else {
                    None
                }
            })
            .collect();

        apply(&mut config, |field| {
            let value = values.get(field.name)?.as_str();
            Some(FieldValue {
                place: variable_of(field.name),
                shown: value,
                value: Some(Value::Text(value)),
            })
        })?;
        Ok(config)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::config::tests::{assert_every_field, from_vars as from};

    #[test]
    fn contract_c01_the_environment_sets_every_field() {
        let vars = [
            ("NOEX_NAME", "a"),
            ("NOEX_LISTEN", "0.0.0.0"),
            ("NOEX_PORT", "4370"),
            ("NOEX_ADVERTISE", "pod.svc:4371"),
            ("NOEX_SEEDS", "b@h:1, c:2,"),
            ("NOEX_DISCOVERY_INTERVAL", "7s"),
            ("NOEX_SECRET", "0123456789abcdef"),
            ("NOEX_PREVIOUS_SECRETS", "0123456789abcde1,0123456789abcde2"),
            ("NOEX_CLUSTER_NAME", "shop"),
            ("NOEX_INSECURE", "true"),
            ("NOEX_BEHIND_PROXY", "true"),
            ("NOEX_COUNTS_IN_PARTITION", "false"),
            ("NOEX_PRESET", "multi-region"),
            ("NOEX_HEARTBEAT_INTERVAL", "500ms"),
            ("NOEX_MISS_THRESHOLD", "6"),
            ("NOEX_OBSERVERS", "3"),
            ("NOEX_JOIN_TIMEOUT", "3s"),
            ("NOEX_SESSION_IDLE_TIMEOUT", "9s"),
            ("NOEX_RECONNECT_BASE_DELAY", "2s"),
            ("NOEX_RECONNECT_MAX_DELAY", "1m"),
            ("NOEX_RECONNECT_JITTER", "off"),
            ("NOEX_MESSAGE_SIZE_MAX", "1MiB"),
            ("NOEX_SEND_QUEUE_SIZE_MAX", "2MiB"),
            ("NOEX_MEMORY_BUDGET", "1GiB"),
        ];
        let set: Vec<&str> = vars.iter().map(|(name, _)| *name).collect();
        let unset = |name: &String| !set.contains(&name.as_str());
        let left: Vec<String> = names().map(variable_of).filter(unset).collect();
        assert_eq!(
            left,
            ["NOEX_SECRET_FILE"],
            "only the secret file has a test of its own"
        );
        assert_every_field(from(vars).unwrap());
    }

    #[test]
    fn contract_c22_single_fields_override_a_preset() {
        let config = from([("NOEX_MISS_THRESHOLD", "9"), ("NOEX_PRESET", "lan")]).unwrap();
        assert_eq!(
            (config.heartbeat_interval, config.miss_threshold),
            (Duration::from_secs(3), 9)
        );
    }

    #[test]
    fn the_name_falls_back_to_the_host_and_then_to_noex() {
        assert_eq!(from([("HOSTNAME", "pod-1")]).unwrap().name, "pod-1");
        assert_eq!(
            from([("HOSTNAME", ""), ("NOEX_NAME", "")]).unwrap().name,
            "noex"
        );
    }

    #[test]
    fn contract_c01_a_wrong_variable_is_named_with_its_value_and_rule() {
        for (variable, value, rule) in [
            ("NOEX_PORT", "x", "must be a number from 0 to 65535"),
            ("NOEX_PORT", "65536", "must be a number from 0 to 65535"),
            (
                "NOEX_DISCOVERY_INTERVAL",
                "10",
                "must be a number with its unit, as in",
            ),
            ("NOEX_INSECURE", "maybe", "must be true or false, or 1 or 0"),
            (
                "NOEX_PRESET",
                "wan",
                "must be lan, kubernetes, multi-region or unreliable",
            ),
            (
                "NOEX_HEARTBEAT_INTERVAL",
                "1,5s",
                "must be a number with its unit, as in",
            ),
            (
                "NOEX_MISS_THRESHOLD",
                "-1",
                "must be a whole number, at least 2",
            ),
            (
                "NOEX_OBSERVERS",
                "few",
                "must be a whole number, at least 1",
            ),
            (
                "NOEX_SESSION_IDLE_TIMEOUT",
                "5",
                "must be a number with its unit, as in 500ms",
            ),
            (
                "NOEX_JOIN_TIMEOUT",
                "5",
                "must be a number with its unit, as in 500ms",
            ),
            (
                "NOEX_RECONNECT_BASE_DELAY",
                "1m30",
                "must be a number with its unit",
            ),
            (
                "NOEX_RECONNECT_MAX_DELAY",
                "s",
                "must be a number with its unit",
            ),
            ("NOEX_RECONNECT_JITTER", "half", "must be full or off"),
            (
                "NOEX_MESSAGE_SIZE_MAX",
                "16MB",
                "must be a number of bytes, or of KiB",
            ),
            (
                "NOEX_SEND_QUEUE_SIZE_MAX",
                "-1",
                "must be a number of bytes, or of KiB",
            ),
        ] {
            let message = from([(variable, value)]).unwrap_err().to_string();
            let expected = format!("{variable} `{value}`: {rule}");
            assert!(message.starts_with(&expected), "{message}");
        }
    }

    #[test]
    fn an_empty_secret_is_not_mistaken_for_none() {
        let config = from([("NOEX_SECRET", "")]).unwrap();
        assert!(matches!(
            config.validate(),
            Err(ConfigError::EmptySecret("secret"))
        ));
    }

    #[test]
    fn contract_c13_a_secret_comes_from_a_file_too_but_not_from_both() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), "from-a-file\nolder\n").unwrap();
        let path = file.path().to_str().unwrap();
        let config = from([("NOEX_SECRET_FILE", path)]).unwrap();
        let secrets = config.secret_file.unwrap();
        assert_eq!(secrets.lines()[0].secret.expose(), "from-a-file");
        for other in ["NOEX_SECRET", "NOEX_PREVIOUS_SECRETS"] {
            let both = from([("NOEX_SECRET_FILE", path), (other, "x")]).unwrap_err();
            let expected = format!("NOEX_SECRET_FILE and {other}: only one of them may be set");
            assert!(both.to_string().starts_with(&expected), "{both}");
        }
        let missing = from([("NOEX_SECRET_FILE", "/no/such/file")])
            .unwrap_err()
            .to_string();
        assert!(missing.contains("/no/such/file"), "{missing}");
    }
}
