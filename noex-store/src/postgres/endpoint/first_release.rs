//! Reads a URL as the first release did.
//!
//! That release ignored `PGDATABASE`, `PGPORT`, `PGUSER`, `PGOPTIONS` and most other variables.

use tokio_postgres::Config;
use tokio_postgres::config::Host;

use super::address::Address;
use crate::postgres::libpq::Keywords;

/// The keywords for TLS that the first release has read too. They are never left out.
const TLS: [&str; 2] = ["sslmode", "sslrootcert"];

/// Parses `text`. Returns `None` if the first release could not connect with it.
pub(crate) fn parse(text: &str) -> Option<Config> {
    let (base, query) = text.split_once('?').unwrap_or((text, ""));
    let is_url = matches!(base.split_once("://"), Some(("postgres" | "postgresql", _)));
    let is_tls =
        |option: &&str| option.starts_with("sslmode=") || option.starts_with("sslrootcert=");
    let others = Vec::from_iter(query.split('&').filter(|option| !is_tls(option))).join("&");
    let url: Config = format!("{base}?{others}").parse().ok()?;
    let hosts = url.get_hosts().len().max(url.get_hostaddrs().len());
    let is_nameless = |host: &Host| *host == Host::Tcp(String::new());
    let has_hosts = hosts > 0 && !url.get_hosts().iter().all(is_nameless);
    let has_hosts = has_hosts || !url.get_hostaddrs().is_empty();
    let has_ports = [0, 1, hosts].contains(&url.get_ports().len());
    let is_escaped = base.matches('@').count() < 2 && !query.contains('@');
    if is_url && is_escaped && has_hosts && has_ports {
        Some(url)
    } else {
        None
    }
}

/// Returns the place to which `url` led the first release, with the password that it used.
///
/// What the environment demands for safety applies to this place too. So all other keywords are
/// those of `completed`, except for each one that is invalid.
pub(crate) fn address(
    url: &Config,
    written: &Keywords,
    completed: &Keywords,
) -> Result<Address, String> {
    let mut own = written.clone();
    own.add_variables(&["password"])?;
    let mut wanted = completed.clone();
    let mut kept = written.clone();
    wanted.add_variables(&TLS)?;
    for keywords in [&mut wanted, &mut kept] {
        set_place(keywords, url);
        keywords.set("password", own.get("password").unwrap_or_default());
    }
    if let Ok(address) = Address::new(&wanted) {
        return Ok(address);
    }

    for keyword in TLS {
        kept.set(keyword, wanted.get(keyword).unwrap_or_default());
    }
    // There are two rounds, because `sslcert` is only valid together with `sslkey`.
    for (keyword, value) in wanted.iter().chain(wanted.iter()) {
        let mut more = kept.clone();
        more.set(keyword, value);
        if Address::new(&more).is_ok() {
            kept = more;
        }
    }
    Address::new(&kept)
}

fn set_place(keywords: &mut Keywords, url: &Config) {
    fn list(items: impl Iterator<Item = String>) -> String {
        Vec::from_iter(items).join(",")
    }
    let hosts = url.get_hosts().iter().map(|host| match host {
        Host::Tcp(name) => name.clone(),
        #[cfg(unix)]
        Host::Unix(path) => path.display().to_string(),
    });
    let addrs = url.get_hostaddrs().iter().map(ToString::to_string);
    keywords.set("host", list(hosts));
    keywords.set("hostaddr", list(addrs));
    keywords.set("port", list(url.get_ports().iter().map(u16::to_string)));
    keywords.set("user", url.get_user().unwrap_or_default());
    keywords.set("dbname", url.get_dbname().unwrap_or_default());
    keywords.set("options", url.get_options().unwrap_or_default());
    keywords.set("target_session_attrs", "");
}
