//! Finds the address of the store.
//!
//! An address is read as libpq reads it. If the reading of the first release leads to another place,
//! a store can be there, so both places are examined before one is chosen.
//!
//! `PGDATABASE`, `PGPORT`, `PGUSER`, `PGOPTIONS`, `PGHOSTADDR` and `PGSERVICE` can change where a
//! URL with a host leads:
//!
//! | without the variables, the URL leads to | with them, it leads to | the node |
//! |---|---|---|
//! | no store, or no such database | anything | follows the variables |
//! | a store | the same store | follows the variables |
//! | a store | no store, or an error | ignores the variables, and warns |
//! | a store | a different store | fails, and reports both locations |
//! | no server | a store, or no store | follows the variables, and warns |
//! | a server that can't be examined | a store | follows the variables, and warns |
//! | a server that can't be examined | no store | fails, and reports both locations |
//!
//! A server can't be examined if it is starting, is a standby, or rejects the login. If both
//! locations are on one server, and only the first rejects the login, the node logs in as the
//! second one's user, and searches the first database's system catalogs. If they show no other
//! store, it follows the variables.
//!
//! An invalid or unsupported `PG…` variable stops a node from starting, unless the URL leads to a
//! store without the variables. In that case, the node warns and uses that store. Of the variables
//! that don't affect the location, it ignores only the bad one. An invalid `sslmode` or
//! `sslrootcert` is always an error.

use std::time::Duration;

use noex_core::report;
use noex_durable::backend::StoreError;

use super::probe::{Found, examine, is_ruled_out};
use super::timeouts::CONNECT_TIMEOUT;
use crate::postgres::endpoint::address::Address;
use crate::postgres::endpoint::first_release;
use crate::postgres::libpq::Keywords;

/// The time-out for opening a socket at the earlier place, before a store is created elsewhere.
const LAST_CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns the address at which the store is, or is to be created.
pub(crate) async fn locate(text: &str) -> Result<Address, StoreError> {
    let written = Keywords::parse(text).map_err(StoreError::Invalid)?;
    let mut keywords = written.clone();
    let current = keywords.complete().and_then(|()| Address::new(&keywords));
    let Some(url) = first_release::parse(text) else {
        return current.map_err(StoreError::Invalid);
    };

    match (current, first_release::address(&url, &written, &keywords)) {
        (Ok(current), Ok(earlier)) if current.is_same_place(&earlier) => Ok(current),
        (Ok(current), Ok(earlier)) => Box::pin(choose(current, earlier)).await,
        (Ok(current), Err(error)) => {
            warn_of_unexamined(&current, "the URL without the variables", &error);
            Ok(current)
        }
        (Err(error), Ok(earlier)) => {
            if !matches!(examine(&earlier, CONNECT_TIMEOUT).await, Found::Store(_)) {
                return Err(StoreError::Invalid(error));
            }
            report!(
                warn, EventKind::BadSetting, %error, used = %earlier.place(),
                "a setting for PostgreSQL can't be used, but a store exists where the URL leads \
                 without it: using this store; correct or remove the setting"
            );
            Ok(earlier)
        }
        (Err(error), Err(_also_invalid)) => Err(StoreError::Invalid(error)),
    }
}

async fn choose(current: Address, earlier: Address) -> Result<Address, StoreError> {
    let here = current.place();
    let there = earlier.place();
    let explain = |problem: &str| {
        format!(
            "psql reads the address as {here}, and earlier releases of noex read it as {there}; \
             {problem}; write the address of the right one as `host=… port=… dbname=… user=…`"
        )
    };

    match examine_both(&current, &earlier).await {
        (Found::Store(ours), Found::Store(theirs)) if ours != theirs => {
            Err(StoreError::Invalid(explain("each has a store of its own")))
        }
        (Found::Store(_), Found::Store(_)) | (_, Found::Nothing) => Ok(current),
        (_, Found::Store(_)) => {
            report!(
                warn, EventKind::BadSetting, used = %there, ignored = %here,
                "no store found where psql would connect, but one is where earlier releases of \
                 noex connected: using this store; write its place into the address"
            );
            Ok(earlier)
        }
        (Found::Unreachable(error) | Found::Refused(error) | Found::Unclear(error), _) => Err(
            StoreError::Unavailable(explain(&format!("the first can't be used ({error})"))),
        ),
        (Found::Nothing, Found::Refused(error) | Found::Unclear(error)) => {
            let problem = format!("the second may have a store, but can't be examined ({error})");
            Err(StoreError::Unavailable(explain(&problem)))
        }
        (Found::Store(_), Found::Refused(error) | Found::Unclear(error))
        | (Found::Store(_) | Found::Nothing, Found::Unreachable(error)) => {
            warn_of_unexamined(&current, &there, &error);
            Ok(current)
        }
    }
}

async fn examine_both(current: &Address, earlier: &Address) -> (Found, Found) {
    let [ours, theirs] = [current, earlier].map(|address| examine(address, CONNECT_TIMEOUT));
    let (ours, mut theirs) = tokio::join!(ours, theirs);
    if ours == Found::Nothing && matches!(theirs, Found::Unreachable(_)) {
        theirs = examine(earlier, LAST_CONNECT_TIMEOUT).await;
    }
    let is_usable = matches!(ours, Found::Nothing | Found::Store(_));
    if is_usable && matches!(theirs, Found::Refused(_)) && is_ruled_out(earlier, current).await {
        theirs = Found::Nothing;
    }
    (ours, theirs)
}

fn warn_of_unexamined(current: &Address, earlier: &str, error: &str) {
    report!(
        warn, EventKind::BadSetting, used = %current.place(), earlier, error,
        "the place where earlier releases of noex connected can't be examined: connecting where \
         psql would; if a store is at the earlier place, stop this node; write the right place \
         into the address"
    );
}
