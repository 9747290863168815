//! `Address`: a parsed `postgres://` URL.

use std::iter::repeat;
use std::time::Duration;
use std::{env, fmt};

use percent_encoding::percent_decode_str;
use tokio_postgres::config::{Host, LoadBalanceHosts, TargetSessionAttrs};
use tokio_postgres::tls::MakeTlsConnect;
use tokio_postgres::{Client, Config, Connection, Socket};
use tokio_postgres_rustls::MakeRustlsConnect;

use super::connection::describe;
use super::tls::TlsOptions;

/// The half of a connection that performs its IO.
pub(super) type Transport =
    Connection<Socket, <MakeRustlsConnect as MakeTlsConnect<Socket>>::Stream>;

#[derive(Clone)]
pub(super) struct Address {
    config: Config,
    tls: MakeRustlsConnect,
}

impl Address {
    pub(super) fn parse(url: &str) -> Result<Self, String> {
        let (base, query) = url.split_once('?').unwrap_or((url, ""));
        // Reject URLs in which a password may contain an unescaped `@` or `?`. A part of the
        // password could be parsed as a host name, and appear in error messages.
        if base.matches('@').count() > 1 || query.contains('@') || base.contains("password=") {
            return Err(
                "in a user name, password or option, write `@` as %40 and `?` as %3F".into(),
            );
        }
        // Extract the TLS options, because tokio-postgres leaves certificate verification to its
        // caller.
        let (mut tls, mut others) = (TlsOptions::default(), Vec::new());
        (tls.mode, tls.roots) = (env::var("PGSSLMODE").ok(), env::var("PGSSLROOTCERT").ok());
        for option in query.split('&') {
            match option.split_once('=') {
                Some(("sslmode", mode)) => tls.mode = Some(mode.into()),
                Some(("sslrootcert", path)) => {
                    tls.roots = Some(percent_decode_str(path).decode_utf8_lossy().into());
                }
                Some(_) | None => others.push(option),
            }
        }
        let url = format!("{base}?{}", others.join("&"));
        let mut config: Config = url.parse().map_err(|error| {
            // Hide the parse error if the options contain a password, because it could quote a part
            // of the password.
            if query.contains("password=") {
                "an option is not valid".into()
            } else {
                describe(&error)
            }
        })?;
        let (names, addrs) = (config.get_hosts().len(), config.get_hostaddrs().len());
        let (hosts, ports) = (names.max(addrs), config.get_ports().len());
        if hosts == 0 || ![0, hosts].contains(&names.min(addrs)) || ![0, 1, hosts].contains(&ports)
        {
            return Err("the URL needs a host, and one port or a port for each host".into());
        }
        let (mode, tls) = tls.build()?;
        config.ssl_mode(mode);
        if config.get_application_name().is_none() {
            config.application_name("noex");
        }
        if let (None, Ok(password)) = (config.get_password(), env::var("PGPASSWORD")) {
            config.password(password);
        }
        Ok(Self { config, tls })
    }

    /// Returns the number of hosts, which is at least one.
    pub(super) fn hosts(&self) -> usize {
        let names = self.config.get_hosts().len();
        names.max(self.config.get_hostaddrs().len())
    }

    pub(super) fn user(&self) -> &str {
        self.config.get_user().unwrap_or("user")
    }

    /// Logs in at the host with the index `host`. Fails unless the session accepts writes, because
    /// a standby could return stale states.
    ///
    /// `default_timeout` limits the opening of each socket, unless the address sets
    /// `connect_timeout`. The caller limits the time for DNS, TLS and the login.
    pub(super) async fn connect(
        &self,
        host: usize,
        default_timeout: Duration,
    ) -> Result<(Client, Transport), String> {
        let (all, mut one) = (&self.config, Config::new());
        match all.get_hosts().get(host) {
            Some(Host::Tcp(name)) => _ = one.host(name),
            #[cfg(unix)]
            Some(Host::Unix(path)) => _ = one.host_path(path),
            None => {}
        }
        let ports = all.get_ports();
        one.port(*ports.get(host).or(ports.first()).unwrap_or(&5432))
            .connect_timeout(*all.get_connect_timeout().unwrap_or(&default_timeout))
            .ssl_mode(all.get_ssl_mode())
            .ssl_negotiation(all.get_ssl_negotiation())
            .channel_binding(all.get_channel_binding())
            .keepalives(all.get_keepalives())
            .keepalives_idle(all.get_keepalives_idle())
            .load_balance_hosts(LoadBalanceHosts::Random)
            .target_session_attrs(TargetSessionAttrs::ReadWrite);
        _ = all.get_hostaddrs().get(host).map(|it| one.hostaddr(*it));
        _ = all.get_user().map(|it| one.user(it));
        _ = all.get_password().map(|it| one.password(it));
        _ = all.get_dbname().map(|it| one.dbname(it));
        _ = all.get_options().map(|it| one.options(it));
        _ = (all.get_application_name()).map(|it| one.application_name(it));
        _ = (all.get_tcp_user_timeout()).map(|it| one.tcp_user_timeout(*it));
        _ = (all.get_keepalives_interval()).map(|it| one.keepalives_interval(it));
        _ = (all.get_keepalives_retries()).map(|it| one.keepalives_retries(it));
        let connected = one.connect(self.tls.clone()).await;
        connected.map_err(|error| describe(&error))
    }

    /// Returns the sum of the connect time-outs of all hosts. The time-out for each host is
    /// `default`, unless the URL sets `connect_timeout`.
    pub(super) fn time_for_all_hosts(&self, default: Duration) -> Duration {
        let each = self.config.get_connect_timeout().unwrap_or(&default);
        each.saturating_mul(self.hosts() as u32)
    }
}

/// Shows only the hosts, ports and database name, so that the password is never logged.
impl fmt::Debug for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hosts = self.config.get_hosts().iter().map(|host| match host {
            Host::Tcp(name) => name.clone(),
            #[cfg(unix)]
            Host::Unix(path) => path.display().to_string(),
        });
        let ports = self.config.get_ports().iter().cycle().chain(repeat(&5432));
        let hosts = hosts
            .zip(ports)
            .map(|(host, port)| format!("{host}:{port}"));
        let database = self.config.get_dbname().unwrap_or_default();
        write!(
            f,
            "postgres://{}/{database}",
            Vec::from_iter(hosts).join(",")
        )
    }
}
