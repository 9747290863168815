//! `Address`: where a store is, and how to log in there.

use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use noex_core::id::Creation;
use noex_core::setting::is_malformed_ipv4;
use noex_core::task;
use tokio_postgres::config::{ChannelBinding, TargetSessionAttrs};
use tokio_postgres::{Client, Config};

use super::login::{Cause, LoginError, Transport, log_in};
use super::tls::Tls;
use super::tuning::Tuning;
use crate::postgres::libpq::{Keywords, PasswordFile, default_socket_folder};

const DEFAULT_PORT: u16 = 5432;

/// The keywords that affect where or how safely libpq connects, with the values that noex can
/// honour. Keywords that no code reads have no such effect, and are ignored.
const LIMITED: [(&str, &[&str]); 9] = [
    (
        "target_session_attrs",
        &["any", "read-write", "primary", "prefer-standby"],
    ),
    ("load_balance_hosts", &["disable", "random"]),
    ("gssencmode", &["disable", "prefer"]),
    ("replication", &["0", "false", "off", "no"]),
    ("require_auth", &[]),
    ("scram_client_key", &[]),
    ("scram_server_key", &[]),
    ("oauth_issuer", &[]),
    ("oauth_client_id", &[]),
];

#[derive(Clone)]
pub(crate) struct Address {
    hosts: Vec<Host>,
    /// The settings that are the same for all hosts.
    config: Config,
    password_file: Option<PasswordFile>,
    tls: Arc<Tls>,
    pub(crate) tuning: Tuning,
    /// For each host, see [`Self::is_refused_by`]. The clones of an address share this.
    refusals: Arc<[AtomicBool]>,
}

#[derive(Clone, PartialEq)]
struct Host {
    /// A DNS name, an IP address, or the folder of a Unix socket.
    name: String,
    /// The value of `hostaddr`, which replaces the DNS lookup.
    addr: Option<IpAddr>,
    port: u16,
}

impl Address {
    pub(crate) fn new(keywords: &Keywords) -> Result<Self, String> {
        let tls = Tls::new(keywords)?;
        for (keyword, supported) in LIMITED {
            keywords.allow_only(keyword, supported)?;
        }
        let hosts = hosts(keywords)?;
        if hosts.iter().any(|host| host.socket_folder().is_some()) {
            keywords.allow_only("requirepeer", &[])?;
        }
        if hosts.iter().any(|host| host.socket_folder().is_none()) {
            tls.check()?;
        }
        Ok(Self {
            refusals: hosts.iter().map(|_| AtomicBool::new(false)).collect(),
            hosts,
            config: config(keywords)?,
            password_file: PasswordFile::of(keywords),
            tls: Arc::new(tls),
            tuning: Tuning::from_env()?,
        })
    }

    /// Accepts a standby or a read-only user, unless there are several hosts to choose from.
    pub(crate) fn allow_read_only(&mut self) {
        if self.hosts.len() == 1 {
            self.config.target_session_attrs(TargetSessionAttrs::Any);
        }
    }

    /// Returns the number of hosts, which is at least one.
    pub(crate) fn hosts(&self) -> usize {
        self.hosts.len()
    }

    /// Returns the name and the port of the host with the index `host`, for messages.
    pub(crate) fn host_name(&self, host: usize) -> String {
        self.hosts[host].to_string().escape_debug().to_string()
    }

    /// Returns the name and the port of the host with this index, and the name of the database.
    pub(crate) fn database_at(&self, host: usize) -> String {
        format!("{}/{}", self.hosts[host], self.database())
    }

    /// Returns `true` if this host has refused a login, and no other login has begun there since.
    pub(crate) fn is_refused_by(&self, host: usize) -> bool {
        self.refusals[host].load(Ordering::Relaxed)
    }

    pub(crate) fn user(&self) -> &str {
        self.config.get_user().expect("`config` sets the user")
    }

    /// Logs in at the host with the index `host`. Fails unless the session accepts writes, because
    /// a standby could return stale states.
    ///
    /// `default_timeout` limits the opening of each socket, unless the address sets
    /// `connect_timeout`. The caller limits the time for DNS, TLS and the login.
    pub(crate) async fn log_in(
        &self,
        host: usize,
        default_timeout: Duration,
    ) -> Result<(Client, Transport), LoginError> {
        // A login that hangs has no outcome, and an earlier refusal must not hide that outage.
        let is_refused = &self.refusals[host];
        is_refused.store(false, Ordering::Relaxed);

        let host = &self.hosts[host];
        let mut config = self.config.clone();
        let timeout = *config.get_connect_timeout().unwrap_or(&default_timeout);
        config.port(host.port).connect_timeout(timeout);

        let mut hint = None;
        match self.password_from_file(host).await {
            Some(Ok(password)) => _ = config.password(password),
            Some(Err(reason)) => hint = Some(reason),
            None => {}
        }

        self.log_in_at(host, config).await.map_err(|mut error| {
            is_refused.store(error.cause == Cause::Refused, Ordering::Relaxed);
            if let Some(hint) = hint
                && error.text.contains("password missing")
            {
                error.text = format!("{} ({hint})", error.text);
            }
            error
        })
    }

    pub(crate) fn with_database(&self, name: &str) -> Self {
        let mut address = self.clone();
        address.config.dbname(name);
        address
    }

    /// Returns an address that also logs in at servers that accept no writes.
    pub(crate) fn with_any_session(&self) -> Self {
        let mut address = self.clone();
        address.config.target_session_attrs(TargetSessionAttrs::Any);
        address
    }

    pub(crate) fn has_hosts_of(&self, other: &Self) -> bool {
        self.hosts == other.hosts
    }

    /// Returns whether both addresses are sure to lead to the same tables.
    pub(crate) fn is_same_place(&self, other: &Self) -> bool {
        let ours = &self.config;
        let theirs = &other.config;
        self.has_hosts_of(other)
            && self.user() == other.user()
            && self.database() == other.database()
            && ours.get_options() == theirs.get_options()
            && ours.get_password() == theirs.get_password()
    }

    /// Returns what `Debug` shows, and the user and options, which select the schema.
    pub(crate) fn place(&self) -> String {
        let user = self.user();
        match self.config.get_options() {
            Some(options) => format!("{self:?} as {user:?} with the options {options:?}"),
            None => format!("{self:?} as {user:?}"),
        }
    }

    pub(crate) fn database(&self) -> &str {
        self.config.get_dbname().unwrap_or_else(|| self.user())
    }

    /// Reads the password file, unless the address has a password or there is no home folder.
    async fn password_from_file(&self, host: &Host) -> Option<Result<Vec<u8>, String>> {
        if self.config.get_password().is_some() {
            return None;
        }
        let file = self.password_file.clone()?;
        let name = host.name.clone();
        let port = host.port.to_string();
        let database = self.database().into();
        let user = self.user().into();
        let mut login = [name, port, database, user];
        let found = task::unblock(move || {
            if login[0] == default_socket_folder() {
                login[0] = "localhost".into();
            }
            file.find(&login)
        });
        Some(found.await)
    }

    async fn log_in_at(
        &self,
        host: &Host,
        mut config: Config,
    ) -> Result<(Client, Transport), LoginError> {
        let rewrites = self.tuning.prepares_behind_pooler;
        #[cfg(unix)]
        if let Some(folder) = host.socket_folder() {
            if rewrites {
                return Box::pin(super::unix_login::log_in(config, &folder, host.port)).await;
            }
            // libpq ignores `sslmode` for a Unix socket.
            config.host_path(folder);
            return log_in(config, &Arc::default(), &host.name, false).await;
        }
        config.host(&host.name);
        let mut error = LoginError::new(Cause::Unreachable, "the host has no IP address");
        for addr in host.resolve().await? {
            let mut config = config.clone();
            config.hostaddr(addr);
            match log_in(config, &self.tls, &host.name, rewrites).await {
                Ok(session) => return Ok(session),
                Err(next) if next.cause >= error.cause => error = next,
                Err(_says_less) => {}
            }
        }
        Err(error)
    }
}

/// Shows only the hosts, ports and database name, so that the password is never logged.
impl fmt::Debug for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hosts = self.hosts.iter().map(Host::to_string);
        let place = format!("{}/{}", Vec::from_iter(hosts).join(","), self.database());
        write!(f, "postgres://{}", place.escape_debug())
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, addr, port } = self;
        match addr {
            Some(addr) if addr.to_string() != *name => write!(f, "{name}({addr}):{port}"),
            Some(_) | None if name.contains(':') => write!(f, "[{name}]:{port}"),
            Some(_) | None => write!(f, "{name}:{port}"),
        }
    }
}

impl Host {
    /// Returns the folder of the Unix socket. `@` selects the abstract namespace.
    fn socket_folder(&self) -> Option<String> {
        match self.name.split_at_checked(1) {
            _ if self.addr.is_some() || cfg!(not(unix)) => None,
            Some(("/", _)) => Some(self.name.clone()),
            Some(("@", name)) => Some(format!("\0{name}")),
            Some(_) | None => None,
        }
    }

    /// Returns the IP addresses, beginning at a random one. With a fixed order, one that hangs
    /// during the login would prevent the later ones from ever being tried.
    async fn resolve(&self) -> Result<Vec<IpAddr>, LoginError> {
        if let Some(addr) = self.addr {
            return Ok(vec![addr]);
        }
        let found = task::lookup_host(&self.name, self.port)
            .await
            .map_err(|error| LoginError::new(Cause::Unreachable, error))?;
        let mut addrs = Vec::from_iter(found.iter().map(|addr| addr.ip()));
        let first = Creation::random().bits() as usize % addrs.len().max(1);
        addrs.rotate_left(first);
        Ok(addrs)
    }
}

fn hosts(keywords: &Keywords) -> Result<Vec<Host>, String> {
    let [names, addrs, ports] = ["host", "hostaddr", "port"].map(|keyword| keywords.list(keyword));
    let count = names.len().max(addrs.len()).max(1);
    if ![0, count].contains(&names.len().min(addrs.len())) {
        return Err("hostaddr (PGHOSTADDR) needs one IP address for each host".into());
    }
    if ![0, 1, count].contains(&ports.len()) {
        return Err("port (PGPORT) needs one number, or one for each host".into());
    }

    let host = |index: usize| -> Result<Host, String> {
        let name = element(&names, index);
        let addr_text = element(&addrs, index);
        // A single port is that of all hosts.
        let port_text = element(&ports, if ports.len() == 1 { 0 } else { index });
        let name = name
            .or(addr_text)
            .unwrap_or_else(|| default_socket_folder());
        let addr = match addr_text.map(str::parse) {
            None => None,
            Some(Ok(addr)) => Some(addr),
            Some(Err(_)) => return Err("hostaddr (PGHOSTADDR) must be an IP address".into()),
        };
        if addr.is_none() && is_mistyped(name) {
            return Err("host (PGHOST) is a number, but not an IP address such as 10.0.0.1".into());
        }

        let port = match port_text.map(|text| text.trim().parse::<u16>()) {
            None => DEFAULT_PORT,
            Some(Ok(port @ 1..)) => port,
            Some(Ok(0) | Err(_)) => {
                return Err("port (PGPORT) must be a number from 1 to 65535".into());
            }
        };
        Ok(Host {
            name: name.into(),
            addr,
            port,
        })
    };

    (0..count).map(host).collect()
}

/// Whether a host such as `5432` would send the password to a machine that the user has not meant.
/// The short forms for this machine, `0` and `127.1`, are harmless.
fn is_mistyped(host: &str) -> bool {
    is_malformed_ipv4(host) && host != "0" && !host.starts_with("127.")
}

/// Returns an element of a list, unless it is missing or empty.
fn element<'a>(list: &[&'a str], index: usize) -> Option<&'a str> {
    match list.get(index) {
        None | Some(&"") => None,
        Some(&text) => Some(text),
    }
}

fn config(keywords: &Keywords) -> Result<Config, String> {
    let user = match keywords.get("user") {
        Some(user) => user.into(),
        None => whoami::username().map_err(|error| format!("set user (PGUSER): {error}"))?,
    };
    let application = keywords
        .get("application_name")
        .or_else(|| keywords.get("fallback_application_name"));
    let bindings = [
        ("disable", ChannelBinding::Disable),
        ("prefer", ChannelBinding::Prefer),
        ("require", ChannelBinding::Require),
    ];
    let binding = keywords.choice("channel_binding", &bindings)?;

    let mut config = Config::new();
    config
        .user(user)
        .application_name(application.unwrap_or("noex"))
        .channel_binding(binding.unwrap_or(ChannelBinding::Prefer))
        .keepalives(keywords.number::<i64>("keepalives")? != Some(0))
        .target_session_attrs(TargetSessionAttrs::ReadWrite);
    if let Some(dbname) = keywords.get("dbname") {
        config.dbname(dbname);
    }
    if let Some(password) = keywords.get("password") {
        config.password(password);
    }
    if let Some(options) = keywords.get("options") {
        config.options(options);
    }

    // Zero and less select the default.
    let positive = |keyword: &str| -> Result<Option<u32>, String> {
        match keywords.number::<i32>(keyword)? {
            Some(number @ 1..) => Ok(Some(number.unsigned_abs())),
            Some(_) | None => Ok(None),
        }
    };
    if let Some(seconds) = positive("connect_timeout")? {
        config.connect_timeout(Duration::from_secs(seconds.into()));
    }
    if let Some(millis) = positive("tcp_user_timeout")? {
        config.tcp_user_timeout(Duration::from_millis(millis.into()));
    }

    // These are the times that a direct connection sets on the server. The server's probes don't
    // pass a pooler, and don't tell this end that the connection is dead.
    let idle = positive("keepalives_idle")?.unwrap_or(5);
    let interval = positive("keepalives_interval")?.unwrap_or(1);
    config
        .keepalives_idle(Duration::from_secs(idle.into()))
        .keepalives_interval(Duration::from_secs(interval.into()))
        .keepalives_retries(positive("keepalives_count")?.unwrap_or(5));
    Ok(config)
}

// This test only parses. If it opened the store, a failure would connect to a stranger.
#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_is_only_a_host_if_it_is_a_plain_address_or_this_machine() {
        let parse = |host| hosts(&Keywords::parse(&format!("postgres://{host}/shop")).unwrap());
        for host in ["5432", "10.0.1", "010.0.0.1:5432", "db,5432"] {
            assert!(parse(host).is_err(), "{host}");
        }
        for host in ["10.0.0.1", "[::1]", "db.1", "127.1", "0"] {
            assert!(parse(host).is_ok(), "{host}");
        }
    }
}
