//! Pure: `ValidConfig`, a validated configuration.

use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use super::advertise::plain_host;
use super::seed::is_node_name;
use super::{Advertise, ClusterConfig, ConfigError, Jitter, SecretRules, Seed};
use crate::discovery::DynDiscovery;
use crate::proto::handshake::SupportedVersions;
use crate::secret::{Keyring, SecretFile};

/// The maximum size of a cluster's name, in bytes. Node names have the same limit.
const CLUSTER_NAME_SIZE_MAX: usize = 253;

/// The seed that stands for the nodes in the store.
const STORE_SEED: &str = "store";

/// A validated configuration, the result of [`ClusterConfig::validate`].
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct ValidConfig {
    /// The node's name.
    pub name: String,
    /// The host name or IP address to listen on, without brackets.
    pub listen: String,
    /// The port to listen on. A value of 0 means any free port.
    pub port: u16,
    /// Whether the node takes a free port if `port` is in use.
    pub(crate) may_change_port: bool,
    /// The address that other nodes use to connect to this node, or `None` if the address is
    /// determined at startup.
    pub advertise: Option<Advertise>,
    /// The addresses that the node contacts to find its cluster.
    pub seeds: Vec<Seed>,
    /// Whether `store` was among the seeds. It is not in `seeds`.
    pub(crate) has_store_seed: bool,
    /// Other sources of addresses at which to look for the cluster.
    pub(crate) discoveries: Vec<Arc<dyn DynDiscovery>>,
    /// How often the seeds are resolved and the discovery sources are queried.
    pub discovery_interval: Duration,
    /// The keys that prove membership.
    pub(crate) keys: Keyring,
    /// The rules for validating secrets that are replaced while the node runs.
    pub(crate) secret_rules: SecretRules,
    /// The path of the secret file, if there is one.
    pub(crate) secret_file: Option<PathBuf>,
    /// The protocol versions that the node supports.
    pub(crate) versions: SupportedVersions,
    /// The cluster's name.
    pub cluster_name: String,
    /// The interval between heartbeats.
    pub heartbeat_interval: Duration,
    /// How many heartbeat intervals can pass without a heartbeat before a node is declared down.
    pub miss_threshold: u32,
    /// Whether connections between nodes pass through a proxy.
    pub behind_proxy: bool,
    /// Whether this node is counted when deciding which side of a network partition wins.
    pub counts_in_partition: bool,
    /// How many other nodes receive each node's heartbeats.
    pub observers: usize,
    /// How long the node tries to join its cluster before it starts running anyway.
    pub join_timeout: Duration,
    /// How long a connection to another node can be idle before it is closed.
    pub session_idle_timeout: Duration,
    /// The delays between attempts to reconnect.
    pub reconnect: BackoffSettings,
    /// The maximum size of a message, in bytes.
    pub message_size_max: usize,
    /// The limit, in bytes, on the total size of the replies and other signals that are queued for
    /// sending to a single node.
    pub send_queue_size_max: usize,
    /// The amount of memory, in bytes, that messages from other nodes can use while they wait in
    /// this node's mailboxes.
    pub memory_budget: usize,
}

/// The backoff settings for reconnection attempts. The delay starts at `base` and doubles after
/// each attempt, up to `max`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct BackoffSettings {
    /// The first delay.
    pub base: Duration,
    /// The longest delay.
    pub max: Duration,
    /// The jitter that is applied to each delay.
    pub jitter: Jitter,
}

impl ValidConfig {
    pub(super) fn new(config: ClusterConfig) -> Result<Self, ConfigError> {
        check_numbers(&config)?;
        if !is_node_name(&config.name) {
            return Err(ConfigError::Name(config.name));
        }
        if config.cluster_name.is_empty() || config.cluster_name.len() > CLUSTER_NAME_SIZE_MAX {
            return Err(ConfigError::ClusterName(config.cluster_name));
        }

        let listen = check_listen(&config)?;
        let secret_rules = SecretRules {
            routable: if is_loopback(&listen) {
                None
            } else {
                Some(listen.clone())
            },
            insecure: config.insecure,
            cluster_name: config.cluster_name.clone(),
        };
        let keys = keys_of(&config, &secret_rules)?;
        let advertise = check_advertise(config.advertise, &listen)?;

        let mut seeds = Vec::new();
        let mut has_store_seed = false;
        for seed in config.seeds {
            if seed.eq_ignore_ascii_case(STORE_SEED) {
                has_store_seed = true;
            } else {
                seeds.push(parse_seed(seed)?);
            }
        }

        let has_addresses = !seeds.is_empty() || !config.discoveries.is_empty();
        // A node without seeds can be the seed of others.
        let is_found_by_store = has_store_seed && !has_addresses;
        let is_port_expected = config.is_port_chosen
            || advertise.as_ref().is_some_and(|at| at.port.is_some())
            || !(is_found_by_store || is_loopback(&listen));

        Ok(Self {
            name: config.name,
            listen,
            port: config.port,
            may_change_port: !is_port_expected,
            advertise,
            seeds,
            has_store_seed,
            discoveries: config.discoveries,
            discovery_interval: config.discovery_interval,
            keys,
            secret_rules,
            secret_file: config.secret_file.map(SecretFile::into_path),
            versions: config.versions,
            cluster_name: config.cluster_name,
            heartbeat_interval: config.heartbeat_interval,
            miss_threshold: config.miss_threshold,
            behind_proxy: config.behind_proxy,
            counts_in_partition: config.counts_in_partition,
            observers: config.observers,
            join_timeout: config.join_timeout,
            session_idle_timeout: config.session_idle_timeout,
            reconnect: config.reconnect,
            message_size_max: config.message_size_max,
            send_queue_size_max: config.send_queue_size_max,
            memory_budget: config
                .memory_budget
                .unwrap_or_else(crate::net::default_budget),
        })
    }
}

fn check_numbers(config: &ClusterConfig) -> Result<(), ConfigError> {
    let BackoffSettings { base, max, .. } = config.reconnect;
    let interval = config.heartbeat_interval;
    let queue = config.send_queue_size_max;
    let message = config.message_size_max;

    if interval < Duration::from_millis(10) || interval > Duration::from_hours(1) {
        return Err(ConfigError::HeartbeatInterval(interval));
    }
    if !(2..=1000).contains(&config.miss_threshold) {
        return Err(ConfigError::MissThreshold(config.miss_threshold));
    }
    if !(Duration::from_millis(100)..=Duration::from_hours(1)).contains(&config.discovery_interval)
    {
        return Err(ConfigError::DiscoveryInterval(config.discovery_interval));
    }
    if config.join_timeout > Duration::from_hours(1) {
        return Err(ConfigError::JoinTimeout(config.join_timeout));
    }
    let idle = config.session_idle_timeout;
    if idle < Duration::from_millis(100) || idle > Duration::from_hours(24) {
        return Err(ConfigError::SessionIdleTimeout(idle));
    }
    if !(1..=64).contains(&config.observers) {
        return Err(ConfigError::Observers(config.observers));
    }

    if base < Duration::from_millis(10) {
        return Err(ConfigError::ReconnectBaseDelay(base));
    }
    if base > max {
        return Err(ConfigError::ReconnectDelays { base, max });
    }
    if max > Duration::from_hours(24) {
        return Err(ConfigError::ReconnectMaxDelay(max));
    }

    if !((64 << 10)..=(1 << 30)).contains(&message) {
        return Err(ConfigError::MessageSizeMax(message));
    }
    // The queue may be about 0.1 % smaller than the largest message, so that a queue of 16 MiB is
    // valid with the default message limit of 16 MiB plus 8 KiB.
    if queue < message - message / 1_024 {
        return Err(ConfigError::SendQueueSizeMax { queue, message });
    }
    Ok(())
}

fn check_listen(config: &ClusterConfig) -> Result<String, ConfigError> {
    let default = if config.has_secret() {
        "0.0.0.0"
    } else {
        "127.0.0.1"
    };
    let listen = config.listen.as_deref().unwrap_or(default);
    plain_host(listen).ok_or_else(|| ConfigError::Listen(listen.to_owned()))
}

fn check_advertise(given: Option<String>, listen: &str) -> Result<Option<Advertise>, ConfigError> {
    let Some(given) = given else {
        if is_unspecified(listen) {
            return Ok(None);
        }
        let host = listen.to_owned();
        return Ok(Some(Advertise { host, port: None }));
    };
    let advertise = Advertise::parse(&given).filter(|at| !is_unspecified(&at.host));
    match advertise {
        Some(advertise) => Ok(Some(advertise)),
        None => Err(ConfigError::Advertise(given)),
    }
}

fn keys_of(config: &ClusterConfig, rules: &SecretRules) -> Result<Keyring, ConfigError> {
    match (&config.secret_file, &config.secret) {
        (Some(_), Some(_)) => Err(secret_twice("secret")),
        (Some(_), None) if !config.previous_secrets.is_empty() => {
            Err(secret_twice("previous_secret"))
        }
        (Some(file), None) => rules.keyring_of_file(file),
        (None, secret) => rules.keyring(secret.as_ref(), &config.previous_secrets),
    }
}

fn secret_twice(second: &str) -> ConfigError {
    ConfigError::SecretTwice {
        first: "secret_file".to_owned(),
        second: second.to_owned(),
    }
}

fn parse_seed(seed: String) -> Result<Seed, ConfigError> {
    seed.parse()
        .map_err(|source| ConfigError::Seed { seed, source })
}

/// Whether only this machine can reach the host. Host names other than `localhost` don't count,
/// because they can resolve to any address.
pub(super) fn is_loopback(host: &str) -> bool {
    match host.parse::<IpAddr>() {
        Ok(addr) => addr.to_canonical().is_loopback(),
        Err(_not_an_address) => host == "localhost",
    }
}

fn is_unspecified(host: &str) -> bool {
    host.parse::<IpAddr>()
        .is_ok_and(|addr| addr.to_canonical().is_unspecified())
}
