//! Finds the address of the store.
//!
//! An address is read as libpq reads it. The first release read URLs differently: above all, it
//! ignored `PGDATABASE`, `PGPORT`, `PGUSER`, `PGOPTIONS` and `PGSERVICE`. If that reading leads to
//! another place, a store can be there, so both places are examined before one is chosen.

use std::time::Duration;

use noex_gen_server::StoreError;
use tokio::time::timeout;
use tokio_postgres::config::Host;
use tokio_postgres::error::SqlState;
use tokio_postgres::{Config, SimpleQueryMessage};

use super::address::Address;
use super::connection::describe;
use super::libpq::Keywords;
use super::login::Cause;
use super::tls::Tls;

const CONNECT_TIMEOUT: Duration = Duration::from_millis(1500);

/// The time-out for examining one host.
const PROBE_TIMEOUT: Duration = Duration::from_secs(10);

/// What is at a place. If its hosts disagree, the last variant wins.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Found {
    Unreachable(String),
    /// The server does not have the database, or does not accept the login.
    Refused(String),
    Unclear(String),
    Nothing,
    /// A store with this id.
    Store(String),
}

/// Returns the address at which the store is, or is to be created.
pub(super) async fn locate(text: &str) -> Result<Address, StoreError> {
    let written = Keywords::parse(text).map_err(StoreError::Invalid)?;
    let Some(url) = url_of_first_release(text) else {
        let current = complete(written).and_then(|it| Address::new(&it, Tls::new(&it)?));
        return current.map_err(StoreError::Invalid);
    };
    let current = complete(written.clone()).and_then(|it| Ok((of_url(&it)?, it)));
    // What the environment demands for safety applies to both places.
    let (current, base) = match current {
        Ok((current, keywords)) => (Ok(current), keywords),
        Err(error) => (Err(error), written.clone()),
    };
    match (current, as_first_release(&url, &written, base)) {
        (Ok(current), Ok(earlier)) if !current.is_same_place(&earlier) => {
            Box::pin(choose(current, earlier)).await
        }
        (Ok(current), _) => Ok(current),
        (Err(error), Ok(earlier)) => {
            if !matches!(Box::pin(examine(&earlier)).await, Found::Store(_)) {
                return Err(StoreError::Invalid(error));
            }
            tracing::warn!(
                %error, used = %earlier.place(),
                "a setting for PostgreSQL can't be used, but a store exists where the URL leads \
                 without it: using this store; correct or remove the setting"
            );
            Ok(earlier)
        }
        (Err(error), Err(_also_invalid)) => Err(StoreError::Invalid(error)),
    }
}

async fn choose(current: Address, earlier: Address) -> Result<Address, StoreError> {
    let (here, there) = (current.place(), earlier.place());
    let explain = |problem: &str| {
        format!(
            "psql reads the address as {here}, and earlier releases of noex read it as {there}; \
             {problem}; write the address of the right one as `host=… port=… dbname=… user=…`"
        )
    };
    match tokio::join!(examine(&current), examine(&earlier)) {
        (Found::Store(ours), Found::Store(theirs)) if ours != theirs => {
            Err(StoreError::Invalid(explain("each has a store of its own")))
        }
        (Found::Store(_), Found::Store(_) | Found::Unreachable(_))
        | (_, Found::Nothing | Found::Refused(_)) => Ok(current),
        (_, Found::Store(_)) => {
            tracing::warn!(
                used = %there, ignored = %here,
                "no store found where psql would connect, but one is where earlier releases of \
                 noex connected: using this store; write its place into the address"
            );
            Ok(earlier)
        }
        (Found::Unreachable(error) | Found::Refused(error) | Found::Unclear(error), _) => Err(
            StoreError::Unavailable(explain(&format!("the first can't be used ({error})"))),
        ),
        (Found::Store(_) | Found::Nothing, Found::Unreachable(error) | Found::Unclear(error)) => {
            let problem = format!("the second may have a store, but can't be examined ({error})");
            Err(StoreError::Unavailable(explain(&problem)))
        }
    }
}

/// Looks for a store, and changes nothing.
async fn examine(address: &Address) -> Found {
    let mut found = Found::Unreachable(String::new());
    for host in 0..address.hosts() {
        let answer = timeout(PROBE_TIMEOUT, examine_host(address, host)).await;
        found = found.max(answer.unwrap_or_else(|_elapsed| Found::Unclear("no answer".into())));
        if matches!(found, Found::Store(_)) {
            break;
        }
    }
    found
}

async fn examine_host(address: &Address, host: usize) -> Found {
    let (client, transport) = match Box::pin(address.log_in(host, CONNECT_TIMEOUT)).await {
        Ok(session) => session,
        Err(error) => {
            return match error.cause {
                Cause::Unreachable => Found::Unreachable(error.text),
                Cause::Refused => Found::Refused(error.text),
                Cause::Other => Found::Unclear(error.text),
            };
        }
    };
    // The transport ends when the client is dropped. If it fails earlier, so does the query.
    let query = async move { client.simple_query("SELECT id FROM noex_store").await };
    match tokio::join!(query, Box::pin(async move { transport.await.is_ok() })).0 {
        Ok(messages) => (messages.iter())
            .find_map(|it| match it {
                SimpleQueryMessage::Row(row) => row.get(0),
                _ => None,
            })
            .map_or(Found::Nothing, |id| Found::Store(id.into())),
        Err(error) if error.code() == Some(&SqlState::UNDEFINED_TABLE) => Found::Nothing,
        Err(error) => Found::Unclear(describe(&error)),
    }
}

fn complete(mut keywords: Keywords) -> Result<Keywords, String> {
    keywords.complete().map(|()| keywords)
}

/// The first release did not read `~/.postgresql`, so files there must not stop one of its URLs.
fn of_url(keywords: &Keywords) -> Result<Address, String> {
    Address::new(keywords, Tls::new(keywords)?.with_fallback_without_home())
}

/// Parses `text` as the first release did. Returns `None` if that could not connect with it.
fn url_of_first_release(text: &str) -> Option<Config> {
    let (base, query) = text.split_once('?').unwrap_or((text, ""));
    let is_url = matches!(base.split_once("://"), Some(("postgres" | "postgresql", _)));
    let is_tls = |it: &&str| it.starts_with("sslmode=") || it.starts_with("sslrootcert=");
    let others = Vec::from_iter(query.split('&').filter(|it| !is_tls(it))).join("&");
    let url: Config = format!("{base}?{others}").parse().ok()?;
    let hosts = url.get_hosts().len().max(url.get_hostaddrs().len());
    let is_nameless = |it: &Host| *it == Host::Tcp(String::new());
    let has_hosts = hosts > 0 && !url.get_hosts().iter().all(is_nameless);
    let has_hosts = has_hosts || !url.get_hostaddrs().is_empty();
    let has_ports = [0, 1, hosts].contains(&url.get_ports().len());
    let is_escaped = base.matches('@').count() < 2 && !query.contains('@');
    (is_url && is_escaped && has_hosts && has_ports).then_some(url)
}

/// Returns `base`, with the place and the password that the first release took from the URL.
fn as_first_release(
    url: &Config,
    written: &Keywords,
    mut base: Keywords,
) -> Result<Address, String> {
    fn list(items: impl Iterator<Item = String>) -> String {
        Vec::from_iter(items).join(",")
    }
    let hosts = url.get_hosts().iter().map(|host| match host {
        Host::Tcp(name) => name.clone(),
        #[cfg(unix)]
        Host::Unix(path) => path.display().to_string(),
    });
    let addrs = url.get_hostaddrs().iter().map(ToString::to_string);
    base.set("host", list(hosts));
    base.set("hostaddr", list(addrs));
    base.set("port", list(url.get_ports().iter().map(u16::to_string)));
    base.set("user", url.get_user().unwrap_or_default());
    base.set("dbname", url.get_dbname().unwrap_or_default());
    base.set("options", url.get_options().unwrap_or_default());
    base.set("target_session_attrs", "");
    base.add_variables(&["sslmode", "sslrootcert"])?;
    let mut own = written.clone();
    own.add_variables(&["password"])?;
    if let Some(password) = own.get("password") {
        base.set("password", password);
    }
    of_url(&base)
}
