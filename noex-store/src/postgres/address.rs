//! `Address`: a parsed `postgres://` URL.

use std::iter::repeat;
use std::time::Duration;
use std::{env, fmt};

use percent_encoding::percent_decode_str;
use tokio_postgres::Config;
use tokio_postgres::config::{Host, LoadBalanceHosts, TargetSessionAttrs};
use tokio_postgres_rustls::MakeRustlsConnect;

use super::connection::describe;
use super::tls::TlsOptions;

#[derive(Clone)]
pub(super) struct Address {
    pub(super) config: Config,
    pub(super) tls: MakeRustlsConnect,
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
        let (mode, tls) = tls.build()?;
        config.ssl_mode(mode);
        // Connect only to a server that accepts writes, because a standby could return stale
        // states.
        config.target_session_attrs(TargetSessionAttrs::ReadWrite);
        // Try the hosts in random order. With a fixed order, a host that hangs during the login
        // would prevent the later hosts from ever being tried.
        config.load_balance_hosts(LoadBalanceHosts::Random);
        if config.get_application_name().is_none() {
            config.application_name("noex");
        }
        if let (None, Ok(password)) = (config.get_password(), env::var("PGPASSWORD")) {
            config.password(password);
        }
        Ok(Self { config, tls })
    }

    /// Returns the sum of the connect time-outs of all hosts. The time-out for each host is
    /// `default`, unless the URL sets `connect_timeout`.
    pub(super) fn time_for_all_hosts(&self, default: Duration) -> Duration {
        let each = self.config.get_connect_timeout().unwrap_or(&default);
        each.saturating_mul(self.config.get_hosts().len() as u32)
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
