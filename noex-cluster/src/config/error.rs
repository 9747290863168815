//! `ConfigError`: why a configuration is not valid.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use noex_core::ShareError;
use thiserror::Error;

use super::SeedError;
use crate::secret::{COMMENT, GENERATE, SecretError};

/// An error returned when a configuration is invalid.
///
/// The error message names the field, its value (unless the value is a secret), and the rule that
/// the value violates. When this error is returned, nothing has been started.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ConfigError {
    /// The node name is not valid.
    #[error(
        "name `{0}`: must start with a letter or digit, continue with letters, digits, `.`, `_` or \
         `-`, and have at most 253 characters"
    )]
    Name(String),
    /// The cluster's name is empty or too long.
    #[error("cluster_name `{0}`: must have 1 to 253 characters")]
    ClusterName(String),
    /// The host to listen on is not valid.
    #[error("listen `{0}`: is neither a host name nor an IP address")]
    Listen(String),
    /// The address to advertise is not valid, or other nodes can't connect to it.
    #[error(
        "advertise `{0}`: is neither a host name nor an IP address that others can dial, with or \
         without `:port`"
    )]
    Advertise(String),
    /// A seed is not valid.
    #[error(
        "seed `{seed}`: {source}; a seed is name@host:port or host:port, as in \
         seed1@10.0.0.1:4369 or [2001:db8::1]:4369"
    )]
    Seed {
        /// The seed as it was given.
        seed: String,
        /// The reason the seed is invalid.
        source: SeedError,
    },
    /// The heartbeat interval is too short or too long.
    #[error("heartbeat_interval {0:?}: must be from 10ms to 1h")]
    HeartbeatInterval(Duration),
    /// The miss threshold is too low or too high. If the threshold were less than 2, a single late
    /// heartbeat would be enough to declare a node down.
    #[error("miss_threshold {0}: must be at least 2 and at most 1,000")]
    MissThreshold(u32),
    /// The number of observers (the nodes that receive each node's heartbeats) is too low or too
    /// high.
    #[error("observers {0}: must be at least 1 and at most 64")]
    Observers(usize),
    /// The session idle timeout is too short or too long.
    #[error("session_idle_timeout {0:?}: must be from 100ms to 24h")]
    SessionIdleTimeout(Duration),
    /// The first reconnect delay is too short.
    #[error("reconnect_base_delay {0:?}: must be at least 10ms")]
    ReconnectBaseDelay(Duration),
    /// The maximum reconnect delay is too long.
    #[error("reconnect_max_delay {0:?}: must be at most 24h")]
    ReconnectMaxDelay(Duration),
    /// The first reconnect delay is longer than the maximum delay.
    #[error("reconnect_base_delay {base:?}: must be at most reconnect_max_delay, {max:?}")]
    ReconnectDelays {
        /// The first delay.
        base: Duration,
        /// The maximum delay.
        max: Duration,
    },
    /// The maximum message size is too small or too large.
    #[error("message_size_max {0} bytes: must be from 64 KiB to 1 GiB")]
    MessageSizeMax(usize),
    /// The discovery interval is too short or too long.
    #[error("discovery_interval {0:?}: must be from 100ms to 1h")]
    DiscoveryInterval(Duration),
    /// The join timeout is too long.
    #[error("join_timeout {0:?}: must be at most 1h")]
    JoinTimeout(Duration),
    /// The send queue is too small to hold a message of the maximum size.
    #[error("send_queue_size_max {queue} bytes: must be at least message_size_max, {message}")]
    SendQueueSizeMax {
        /// The queue's size in bytes.
        queue: usize,
        /// The maximum message size, in bytes.
        message: usize,
    },
    /// A secret is empty.
    #[error("{0}: is empty; leave it out, or {GENERATE}")]
    EmptySecret(&'static str),
    /// A secret looks like a comment, such as `# set by Vault`, or like the header of a PEM file.
    #[error("{0}: {COMMENT}; {GENERATE}")]
    CommentAsSecret(&'static str),
    /// A secret is too short, given that the listen address is reachable from other machines.
    #[error("{field}: has fewer than 16 bytes, too few to listen on `{listen}`; {GENERATE}")]
    ShortSecret {
        /// The name of the field that contains the secret.
        field: &'static str,
        /// The host to listen on.
        listen: String,
    },
    /// Previous secrets are set, but there is no current secret.
    #[error("previous_secret: is set without a secret; put the current one into secret")]
    PreviousWithoutCurrent,
    /// No secret is set, but the listen address is reachable from other machines.
    #[error(
        "listen `{0}`: other machines can reach this address, but no secret is set; set a secret, \
         listen on 127.0.0.1, or set `insecure = true`"
    )]
    NoSecret(String),
    /// There are too many older secrets.
    #[error("previous_secret: {0} are set, at most 7 are allowed; remove those that no node uses")]
    TooManySecrets(usize),
    /// Secrets are set both directly and through a secret file.
    #[error(
        "{first} and {second}: only one of them may be set; older secrets go on further lines of \
         the file"
    )]
    SecretTwice {
        /// Where the secret file was configured. This is the name of an environment variable or a
        /// field. For a field in a configuration file, it includes the file name and line number.
        first: String,
        /// Where a secret is set directly.
        second: String,
    },
    /// A secret could not be read.
    #[error("secret: {0}")]
    Secret(#[from] SecretError),
    /// An environment variable or a field in the configuration file has a malformed value.
    #[error("{place} `{}`: {rule}", value.replace('\r', "\\r").replace('\n', "\\n"))]
    Form {
        /// Where the value was set. This is either the name of an environment variable, or a field
        /// name along with the file name and line number.
        place: String,
        /// The value, unless it is a secret.
        value: String,
        /// The expected format.
        rule: &'static str,
    },
    /// A field is unknown, or the name of an environment variable looks like a misspelling of a
    /// known name.
    #[error("{place}: there is no such field; the nearest is {nearest}")]
    Unknown {
        /// Where the unknown name was found. This is either the name of an environment variable, or
        /// a field name along with the file name and line number.
        place: String,
        /// The known name that is most similar.
        nearest: String,
    },
    /// The file can't be read.
    #[error("file {}: can't be read: {source}", path.display())]
    File {
        /// The path of the file.
        path: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// The file is not valid TOML.
    #[error("{place}: {message}; the file must be TOML, as in `port = 4369`")]
    Toml {
        /// The file and line.
        place: String,
        /// The parser's error message.
        message: String,
    },
    /// An environment variable is not valid UTF-8.
    #[error("{0}: is not valid UTF-8")]
    NotText(String),
    /// The `NOEX_SHARE` environment variable has an invalid value.
    #[error("NOEX_SHARE: {0}")]
    Share(ShareError),
}

noex_core::exit_reason_from!(ConfigError);
