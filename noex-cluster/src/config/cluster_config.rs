//! `ClusterConfig`: the configuration of a node in a cluster, before it is validated.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use super::valid_config::BackoffSettings;
use super::{ConfigError, Jitter, Preset, ValidConfig};
use crate::discovery::{Discovery, DynDiscovery, GuardedDiscovery};
use crate::proto::handshake::{NextVersion, SupportedVersions};
use crate::proto::membership::OBSERVERS;
use crate::secret::{Secret, SecretFile};

/// The configuration of a node in a cluster.
///
/// <span class="stab portability">Requires the `cluster` feature (on by default)</span>
///
/// Settings come from a [file](Self::from_file), from the [environment](Self::from_env), and from
/// the methods below. Values set with these methods override environment variables, which in turn
/// override the file.
///
/// Most values are not checked until [`validate`](Self::validate) is called. `Node::start` calls
/// `validate` before it does anything else.
///
/// # Examples
/// This example configures a node that runs in a container and is reached through a forwarded port:
/// ```
/// use std::time::Duration;
///
/// use noex::cluster::{ClusterConfig, Jitter, Preset, Secret};
///
/// let config = ClusterConfig::new("worker")
///     .cluster_name("shop")
///     .listen("0.0.0.0")
///     .advertise("10.0.0.7:14369")
///     .seed("10.0.0.1:4369")
///     .seeds(["10.0.0.2:4369", "10.0.0.3:4369"])
///     .secret(Secret::generate())
///     .preset(Preset::Lan);
/// let valid = config.clone().validate()?;
/// assert_eq!((valid.port, valid.seeds.len()), (4369, 3));
///
/// // Declare a silent node down after 4 s, and wait longer for the seeds at startup.
/// let tuned = config
///     .heartbeat_interval(Duration::from_secs(1))
///     .miss_threshold(4)
///     .join_timeout(Duration::from_secs(30));
/// assert!(tuned.validate().is_ok());
///
/// // A node without a secret only listens on a public address if you allow it.
/// let open = ClusterConfig::new("worker").listen("0.0.0.0");
/// assert!(open.clone().validate().is_err());
/// assert!(open.insecure().validate().is_ok());
///
/// // A canary in a service mesh. It also accepts the cluster's old secret during a rotation.
/// let canary = ClusterConfig::new("canary")
///     .secret(Secret::generate())
///     .previous_secret(Secret::generate())
///     .behind_proxy()
///     .counts_in_partition(false)
///     .validate()?;
/// assert!(canary.behind_proxy && !canary.counts_in_partition);
///
/// // In a large cluster, keep fewer sessions open and resolve the seeds less often.
/// let large = ClusterConfig::new("worker")
///     .observers(5)
///     .session_idle_timeout(Duration::from_secs(60))
///     .discovery_interval(Duration::from_secs(30))
///     .validate()?;
/// assert_eq!((large.observers, large.session_idle_timeout.as_secs()), (5, 60));
///
/// // In a test, reconnect quickly and predictably: after 100 ms, 200 ms, and then every 400 ms.
/// let quick = ClusterConfig::new("worker")
///     .reconnect_base_delay(Duration::from_millis(100))
///     .reconnect_max_delay(Duration::from_millis(400))
///     .reconnect_jitter(Jitter::Off)
///     .validate()?;
/// assert_eq!(quick.reconnect.max, Duration::from_millis(400));
///
/// // To allow larger messages, you also need a send queue that can hold one.
/// let bulk = ClusterConfig::new("worker").message_size_max(128 << 20).memory_budget(1 << 30);
/// assert!(bulk.clone().validate().is_err());
/// assert!(bulk.send_queue_size_max(256 << 20).validate().is_ok());
/// # Ok::<(), noex::cluster::ConfigError>(())
/// ```
#[derive(Debug, Clone)]
pub struct ClusterConfig {
    pub(super) name: String,
    pub(super) listen: Option<String>,
    pub(super) port: u16,
    pub(super) is_port_chosen: bool,
    pub(super) advertise: Option<String>,
    pub(super) seeds: Vec<String>,
    pub(super) discoveries: Vec<Arc<dyn DynDiscovery>>,
    pub(super) discovery_interval: Duration,
    pub(super) secret: Option<Secret>,
    pub(super) previous_secrets: Vec<Secret>,
    pub(super) secret_file: Option<SecretFile>,
    pub(super) cluster_name: String,
    pub(super) insecure: bool,
    pub(super) versions: SupportedVersions,
    pub(super) heartbeat_interval: Duration,
    pub(super) miss_threshold: u32,
    pub(super) behind_proxy: bool,
    pub(super) counts_in_partition: bool,
    pub(super) observers: usize,
    pub(super) join_timeout: Duration,
    pub(super) session_idle_timeout: Duration,
    pub(super) reconnect: BackoffSettings,
    pub(super) message_size_max: usize,
    pub(super) send_queue_size_max: usize,
    pub(super) memory_budget: Option<usize>,
}

impl ClusterConfig {
    pub(crate) const MESSAGE_SIZE_MAX_DEFAULT: usize = (16 << 20) + (8 << 10);
    pub(crate) const SEND_QUEUE_SIZE_MAX_DEFAULT: usize = 64 << 20;

    /// Creates a configuration with this node name and the documented defaults.
    #[must_use]
    pub fn new(name: impl Into<String>) -> Self {
        Self {
            name: name.into(),
            listen: None,
            port: 4369,
            is_port_chosen: false,
            advertise: None,
            seeds: Vec::new(),
            discoveries: Vec::new(),
            discovery_interval: Duration::from_secs(10),
            secret: None,
            previous_secrets: Vec::new(),
            secret_file: None,
            cluster_name: "noex".to_owned(),
            insecure: false,
            versions: SupportedVersions::CURRENT,
            heartbeat_interval: Preset::Kubernetes.heartbeat_interval(),
            miss_threshold: Preset::Kubernetes.miss_threshold(),
            behind_proxy: false,
            counts_in_partition: true,
            observers: OBSERVERS,
            join_timeout: Duration::from_secs(10),
            session_idle_timeout: Duration::from_mins(5),
            reconnect: BackoffSettings {
                base: Duration::from_secs(1),
                max: Duration::from_secs(30),
                jitter: Jitter::Full,
            },
            message_size_max: Self::MESSAGE_SIZE_MAX_DEFAULT,
            send_queue_size_max: Self::SEND_QUEUE_SIZE_MAX_DEFAULT,
            memory_budget: None,
        }
    }

    /// Sets the name of the node.
    #[must_use]
    pub fn name(mut self, name: impl Into<String>) -> Self {
        self.name = name.into();
        self
    }

    /// Sets the host name or address to listen on. Default: `0.0.0.0` with a secret, `127.0.0.1`
    /// without one.
    ///
    /// Without a secret, the default is `127.0.0.1` even if [`insecure`](Self::insecure) is set.
    /// Use `::` if the machines communicate over IPv6, or over both IPv6 and IPv4. With a secret,
    /// that is the default if the node [advertises](Self::advertise) its machine's IPv6 address.
    #[must_use]
    pub fn listen(mut self, host: impl Into<String>) -> Self {
        self.listen = Some(host.into());
        self
    }

    /// Sets the port to listen on. Pass 0 to use any free port. Default: 4369.
    ///
    /// If the default port is in use, the node picks a free port, unless other machines expect to
    /// find it on port 4369. Other machines are assumed to expect this if the node
    /// [advertises](Self::advertise) a port, or if the node listens on a non-loopback address and
    /// its seeds are anything other than just the special seed `store`.
    #[must_use]
    pub fn port(mut self, port: u16) -> Self {
        self.port = port;
        self.is_port_chosen = true;
        self
    }

    /// Sets the address that other nodes use to connect to this node, in the form `host` or
    /// `host:port`.
    ///
    /// Set the advertised address if other nodes can't use the listen address, for example because
    /// of port forwarding. The advertised address is part of the node's ID.
    ///
    /// An IP address of either family can stand in brackets, as in `[10.0.0.7]:4369`. Without them,
    /// `fd78::5:4369` ends in a port if the machine has the address `fd78::5`, and not the longer
    /// one. A node that has a secret and advertises an IPv6 address of its machine listens on `::`
    /// by default.
    ///
    /// By default, the node advertises the port that it listens on. For the host, it uses the first
    /// of the following that is available:
    ///
    /// 1. The listen host, if that is a specific address or name.
    /// 2. The DNS name of the Kubernetes pod.
    /// 3. The local address that this machine uses to connect to the seeds.
    /// 4. The local address of the default route.
    /// 5. The local address that this machine uses to connect to the database in `NOEX_STORE`.
    /// 6. On Linux, the machine's IPv4 address, if the machine is on only one IPv4 network.
    /// 7. `127.0.0.1`, with a warning in the log.
    ///
    /// The node chooses its address once, at startup. On a machine with several networks, the seeds
    /// decide which network it is in, so give even the first node a seed. That can be the node's
    /// own address, but not a virtual IP, such as a keepalived `/32` or an address on `kube-ipvs0`.
    /// Loopback seeds don't count, and among several routes to the seeds, the default route is
    /// preferred.
    ///
    /// If the seeds are DNS names, the node waits for DNS for half of the join timeout, but at
    /// least 1 s and at most 10 s. If no seed has resolved by then, it uses the default route, with
    /// a warning if it is a Linux node with several networks. A Linux node with one network and a
    /// default route doesn't wait.
    ///
    /// Only the main routing table is searched for networks. If the cluster runs over a VPN with
    /// its own routing table, use IP addresses as seeds, or set the advertised address.
    #[must_use]
    pub fn advertise(mut self, address: impl Into<String>) -> Self {
        self.advertise = Some(address.into());
        self
    }

    pub(super) const fn has_secret(&self) -> bool {
        self.secret.is_some() || self.secret_file.is_some()
    }

    /// Adds a seed, which is an address that the node contacts to find its cluster. The format is
    /// `name@host:port`, `host:port` or `[v6]:port`. By default, there are no seeds. A node without
    /// seeds starts a new cluster.
    ///
    /// If the seed contains a host name, the node uses all the addresses that the name resolves to,
    /// and repeats the lookup periodically. If the node at the address has a different name than
    /// the seed specifies, noex logs a warning and uses that node anyway. A node may be its own
    /// seed, so all nodes can share one seed list.
    ///
    /// The special seed `store` stands for all nodes that have the same cluster name and use the
    /// same PostgreSQL store as this node. This node joins those nodes when it opens the store. If
    /// this node has no seeds at all, it joins another node that uses the store only if the two
    /// nodes have a durable type, a distributed child or a durable name in common.
    #[must_use]
    pub fn seed(mut self, seed: impl Into<String>) -> Self {
        self.seeds.push(seed.into());
        self
    }

    /// Adds several [seeds](Self::seed).
    #[must_use]
    pub fn seeds<S: Into<String>>(mut self, seeds: impl IntoIterator<Item = S>) -> Self {
        self.seeds.extend(seeds.into_iter().map(Into::into));
        self
    }

    /// Adds a discovery source, which supplies addresses of other nodes in addition to the seeds.
    /// Default: none.
    #[must_use]
    pub fn discovery(mut self, discovery: impl Discovery) -> Self {
        self.discoveries
            .push(Arc::new(GuardedDiscovery::new(discovery)));
        self
    }

    /// Sets how often seed host names are resolved and discovery sources are queried. These lookups
    /// continue for as long as the node runs. Default: 10 s.
    ///
    /// # Examples
    /// See [`ClusterConfig`].
    #[must_use]
    pub fn discovery_interval(mut self, interval: Duration) -> Self {
        self.discovery_interval = interval;
        self
    }

    /// Sets the secret that all nodes of the cluster share. Default: none.
    ///
    /// Set either `secret` or [`secret_file`](Self::secret_file), but not both.
    #[must_use]
    pub fn secret(mut self, secret: Secret) -> Self {
        self.secret = Some(secret);
        self
    }

    /// Adds an older secret that is still accepted, so that nodes that don't have the current
    /// secret yet can connect.
    ///
    /// # Examples
    /// See [`ClusterConfig`].
    #[must_use]
    pub fn previous_secret(mut self, secret: Secret) -> Self {
        self.previous_secrets.push(secret);
        self
    }

    /// Reads the secrets from a file that contains one secret per line. The current secret comes
    /// first, followed by any older secrets. Blank lines and lines that begin with `#` are ignored.
    ///
    /// The file can have up to eight secrets. Each needs at least 16 bytes, unless the node only
    /// listens on loopback. Spaces and quotes around a secret are ignored, so put a secret that
    /// begins with `#` in quotes. A secret that looks like a comment or a header is refused, such
    /// as `// managed by Puppet`, `[production]` or `-----BEGIN PRIVATE KEY-----`. Any other line
    /// is a secret.
    ///
    /// While the node is in its cluster, the file is read again every 2 s, and changes take effect
    /// as if you had called [`Cluster::set_secrets`](crate::Cluster::set_secrets). If the file
    /// can't be used, the node keeps its existing secrets and logs the reason.
    ///
    /// If you forget to give a node the new secret, its open connections keep working, but new
    /// connections fail with a `wrong_secret` warning. If your seed is a load balancer, a correct
    /// rotation can cause this warning too, until all nodes have the same secrets.
    ///
    /// # Errors
    /// Returns [`ConfigError::Secret`] if the file can't be read or contains no secret.
    pub fn secret_file(mut self, path: impl AsRef<Path>) -> Result<Self, ConfigError> {
        self.secret_file = Some(SecretFile::read(path.as_ref())?);
        Ok(self)
    }

    /// Sets the name of the cluster. Nodes with a different cluster name are rejected. Default:
    /// `noex`.
    #[must_use]
    pub fn cluster_name(mut self, name: impl Into<String>) -> Self {
        self.cluster_name = name.into();
        self
    }

    /// Allows the node to listen without a secret on an address that other machines can reach.
    ///
    /// With `insecure`, any program that can reach the node can join the cluster and run anything
    /// on it. This option does not change the listen address; use [`listen`](Self::listen) for
    /// that.
    #[must_use]
    pub fn insecure(mut self) -> Self {
        self.insecure = true;
        self
    }

    /// Declares that connections between nodes pass through a proxy, such as a service mesh
    /// sidecar. This setting must be the same on all nodes.
    ///
    /// Behind a proxy, a refused connection does not prove that a node has crashed, because the
    /// proxy may be restarting while the node is still running. A node that refuses connections is
    /// declared down only after it has been silent for the [detection time](Self::miss_threshold),
    /// or when it restarts. Real crashes therefore take longer to detect.
    ///
    /// If the proxy closes a connection, the nodes stay up and reconnect, but their links and
    /// monitors break. Nodes write to each connection once per heartbeat interval, so a longer idle
    /// timeout in the proxy does no harm.
    ///
    /// The nodes stay up if a restarting proxy is back within the detection time minus two
    /// heartbeat intervals, which is 5 s by default.
    ///
    /// # Examples
    /// See [`ClusterConfig`].
    #[must_use]
    pub fn behind_proxy(mut self) -> Self {
        self.behind_proxy = true;
        self
    }

    /// Sets whether this node is counted when deciding which side of a network partition wins.
    /// Default: `true`.
    ///
    /// Turn this off on a canary (a node that tries out a new release), so that canaries can't
    /// outnumber the ordinary nodes.
    ///
    /// A node with this setting turned off still runs the processes assigned to it if it is on the
    /// winning side. If the sides consist only of nodes with this setting turned off, the total
    /// number of nodes on each side is compared instead.
    ///
    /// # Examples
    /// See [`ClusterConfig`].
    #[must_use]
    pub fn counts_in_partition(mut self, counts: bool) -> Self {
        self.counts_in_partition = counts;
        self
    }

    /// Sets the interval between heartbeats. The interval must be the same on all nodes. Default:
    /// 5 s.
    ///
    /// Nodes write to each connection once per `heartbeat_interval`, so firewalls and proxies never
    /// see it as idle. If a connection stops delivering data anyway, the nodes close it after the
    /// detection time plus up to three heartbeat intervals, and the next message reconnects. A node
    /// that is merely too busy to read or write keeps its connections.
    #[must_use]
    pub fn heartbeat_interval(mut self, interval: Duration) -> Self {
        self.heartbeat_interval = interval;
        self
    }

    /// Sets how many heartbeat intervals can pass without a heartbeat before a node is declared
    /// down. The threshold must be the same on all nodes. Default: 3.
    ///
    /// The *detection time* is this threshold multiplied by the [heartbeat
    /// interval](Self::heartbeat_interval). It is measured from the last heartbeat rather than from
    /// the failure, so a failure can be detected up to one interval sooner. Notifying all nodes
    /// adds at most 10% to the detection time. During a network partition, it adds at most two
    /// intervals plus 0.5 s.
    #[must_use]
    pub fn miss_threshold(mut self, threshold: u32) -> Self {
        self.miss_threshold = threshold;
        self
    }

    /// Sets the heartbeat interval and the miss threshold to the values defined by `preset`.
    #[must_use]
    pub fn preset(self, preset: Preset) -> Self {
        self.heartbeat_interval(preset.heartbeat_interval())
            .miss_threshold(preset.miss_threshold())
    }

    /// Sets how many other nodes receive each node's heartbeats. This number must be the same on
    /// all nodes. Default: 8.
    ///
    /// A node stays connected to about `2 * count` nodes in order to send and receive heartbeats.
    /// It connects to the remaining nodes on demand.
    ///
    /// # Examples
    /// See [`ClusterConfig`].
    #[must_use]
    pub fn observers(mut self, count: usize) -> Self {
        self.observers = count;
        self
    }

    /// Sets how long the node tries to join its cluster. Default: 10 s.
    ///
    /// After this timeout, the node starts running anyway. If it has not found any other node, it
    /// runs alone. If it has found other nodes, it starts running before it has learned all the
    /// names that are registered on them.
    #[must_use]
    pub fn join_timeout(mut self, timeout: Duration) -> Self {
        self.join_timeout = timeout;
        self
    }

    /// Sets how long a session (the connection between two nodes) can be idle before it is closed.
    /// Default: 5 min.
    ///
    /// A session stays open while a link, monitor or call needs it, or if it carries heartbeats.
    /// Both nodes stay up when a session is closed, and the next message opens a new session.
    ///
    /// # Examples
    /// See [`ClusterConfig`].
    #[must_use]
    pub fn session_idle_timeout(mut self, timeout: Duration) -> Self {
        self.session_idle_timeout = timeout;
        self
    }

    /// Sets the delay before the first attempt to reconnect. The delay doubles with each subsequent
    /// attempt. Default: 1 s.
    ///
    /// # Examples
    /// See [`ClusterConfig`].
    #[must_use]
    pub fn reconnect_base_delay(mut self, delay: Duration) -> Self {
        self.reconnect.base = delay;
        self
    }

    /// Sets the maximum delay between attempts to reconnect. Default: 30 s.
    ///
    /// Two nodes keep trying to reach a node that is down. If it doesn't answer at all, they try
    /// about once per heartbeat for ten minutes, so that the cluster recovers quickly from a
    /// network failure. After that, or if the connection is refused, they use a backoff. A node
    /// that has shut down gracefully is not contacted again, and finds the cluster through its
    /// seeds when it restarts.
    ///
    /// # Examples
    /// See [`ClusterConfig`].
    #[must_use]
    pub fn reconnect_max_delay(mut self, delay: Duration) -> Self {
        self.reconnect.max = delay;
        self
    }

    /// Sets the jitter that is applied to reconnect delays. Default: [`Jitter::Full`].
    ///
    /// # Examples
    /// See [`ClusterConfig`].
    #[must_use]
    pub fn reconnect_jitter(mut self, jitter: Jitter) -> Self {
        self.reconnect.jitter = jitter;
        self
    }

    /// Sets the maximum size of a message, in bytes. Default: 16 MiB for the payload, plus 8 KiB
    /// for the envelope.
    ///
    /// A large message travels in chunks between other servers' messages, but later messages from
    /// the same server to the same node wait behind it. If many large replies fill the send queue
    /// to a node, servers postpone the calls from that node.
    ///
    /// # Examples
    /// See [`ClusterConfig`].
    #[must_use]
    pub fn message_size_max(mut self, bytes: usize) -> Self {
        self.message_size_max = bytes;
        self
    }

    /// Sets how much memory messages from other nodes can use while they wait in this node's
    /// mailboxes. Default: an eighth of the container's or machine's memory.
    ///
    /// The budget is split equally among the nodes that have an open connection to this node, but
    /// each of them gets between 24 and 256 MiB. Once a sending node has used up its part of the
    /// budget, its calls wait, and its casts fail with [`Full`](noex_core::CallError::Full).
    ///
    /// A peer's part covers one message of the maximum size, and two flow control windows: one for
    /// messages of up to 64 KiB, and one for larger ones. A server's `mailbox_capacity` also
    /// applies separately to each peer and each window. The peer has to learn that capacity first,
    /// so its first burst is only limited by the default capacity and the window.
    ///
    /// The unhandled messages of a peer that has disconnected keep counting against the budget. A
    /// new peer gets 24 MiB even if the budget is used up.
    ///
    /// # Memory beyond the budget
    /// For each peer, a node can also use:
    ///
    /// - the size of the peer's windows, for outgoing messages;
    /// - three times `send_queue_size_max`, for outgoing replies and other signals;
    /// - 48 MiB plus one message, for partly received messages.
    ///
    /// # Stalled servers
    /// The backlog of a server that has stopped handling its messages can take half of a window,
    /// the next one half of the rest, and so on. Servers that stall together get smaller backlogs:
    /// a window tolerates at least `window ÷ (4 × burst)` of them, where `burst` is what a healthy
    /// server must still be able to receive, in bytes, plus 128 for each message.
    ///
    /// The table shows how many servers can stall and still leave room for one burst at a time.
    /// "65 / 8" means 65 servers that stall together, or 8 that stall one after another.
    ///
    /// | part of the budget | window | one message of 1 kB | one of 60 kB | 10 of 10 kB | 100 of 10 kB |
    /// |---|---|---|---|---|---|
    /// | 24 MiB | 4 MiB | 3,700 / 280 | 65 / 8 | 12 / 3 | 1 / 1 |
    /// | 48 MiB | 16 MiB | 14,000 / 1,000 | 270 / 31 | 49 / 4 | 4 / 2 |
    /// | 256 MiB | 120 MiB | 110,000 / 7,000 | 2,000 / 170 | 1,100 / 32 | 35 / 4 |
    ///
    /// # Examples
    /// See [`ClusterConfig`].
    #[must_use]
    pub fn memory_budget(mut self, bytes: usize) -> Self {
        self.memory_budget = Some(bytes);
        self
    }

    /// Limits the total size of the replies and other signals that can be queued for sending to a
    /// single node. Default: 64 MiB.
    ///
    /// The queue can grow beyond this size:
    /// - Replies larger than 4 KiB can fill it up to twice this size, and smaller replies up to 2.5
    ///   times this size. If a reply does not fit, its call fails with
    ///   [`ReplyQueueFull`](noex_core::CallError::ReplyQueueFull).
    /// - Signals that can't be rejected, such as exit notifications, can fill it up to three times
    ///   this size. Beyond that, the session with the other node is closed.
    ///
    /// # Examples
    /// See [`ClusterConfig`].
    #[must_use]
    pub fn send_queue_size_max(mut self, bytes: usize) -> Self {
        self.send_queue_size_max = bytes;
        self
    }

    /// Makes the node behave like the next version of noex. For tests of upgrades.
    #[doc(hidden)]
    #[must_use]
    pub fn behave_as(mut self, next: NextVersion) -> Self {
        self.versions = SupportedVersions::next(next);
        self
    }

    /// Validates the configuration.
    ///
    /// # Errors
    /// Returns a [`ConfigError`] that names the invalid field, its value, and the rule that the
    /// value violates.
    pub fn validate(self) -> Result<ValidConfig, ConfigError> {
        ValidConfig::new(self)
    }
}
