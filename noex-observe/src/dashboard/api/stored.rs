//! Lists and reads the states, alarms, logs and views in the store of the serving node.

use std::collections::BTreeMap;

use noex_core::id::EncodedKey;
use noex_durable::backend::{DYNAMIC_CHILDREN, Key, StoredTime};
use noex_durable::{Details, KeyPattern, Listed, Shown, all_controls, job_function_of};
use noex_durable::{StateInfo, Store};
use noex_gen_server::StoreError;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Value, json};

use super::messages;
use crate::dashboard::report::address::{id_of, key_of};

const PAGE_SIZE: usize = 50;

/// The maximum size of a formatted state in bytes. Longer text is truncated.
pub(super) const TEXT_SIZE_MAX: usize = 64 << 10;

/// The same for an entry of a log.
const ENTRY_SIZE_MAX: usize = 8 << 10;

/// Selects a page of the states of one kind.
#[derive(Deserialize)]
pub(super) struct Listing {
    /// The kind of states to list. Defaults to the first kind in the store.
    kind: Option<String>,
    #[serde(default)]
    alarms: bool,
    /// The pagination cursor: `after` is the id of the previous page's last row, and `due` is the
    /// alarm time of that row.
    after: Option<String>,
    due: Option<u64>,
}

/// Selects a state, either by the `id` of a listed row or by a `key` that the user has entered.
#[derive(Deserialize)]
pub(super) struct Lookup {
    pub(super) kind: String,
    pub(super) id: Option<String>,
    #[serde(default)]
    key: String,
    /// The number before which the page of the log ends. Defaults to the end of the log.
    pub(super) before: Option<u64>,
}

impl Lookup {
    /// Returns the keys to try.
    pub(super) fn keys(&self) -> Vec<EncodedKey> {
        if let Some(id) = &self.id {
            return vec![key_of(id)];
        }
        KeyPattern::written(&self.key).readings().to_vec()
    }
}

pub(super) async fn list(store: Store, listing: Listing) -> Result<Value, StoreError> {
    let kinds = store.kinds().await?;
    let first = kinds
        .iter()
        .find(|kind| job_function_of(kind).is_none() && *kind != DYNAMIC_CHILDREN);
    let kind = listing.kind.or_else(|| first.cloned()).unwrap_or_default();
    let after = listing.after.map(|id| StateInfo {
        key: key_of(&id),
        due: listing.due.map(StoredTime::from_millis),
        ..StateInfo::default()
    });
    let states = if listing.alarms {
        store.alarms(&kind, after).await?
    } else {
        store.states(&kind, after).await?
    };
    let rows: Vec<Value> = states.iter().take(PAGE_SIZE).map(row).collect();
    Ok(json!({ "kinds": kinds, "kind": kind, "rows": rows, "has_more": states.len() > PAGE_SIZE }))
}

pub(super) async fn read(store: Store, lookup: Lookup) -> Result<Value, StoreError> {
    for key in lookup.keys() {
        if let Some(state) = store.read_as::<Shown>(&lookup.kind, key).await? {
            return Ok(json!({ "text": state.lines(TEXT_SIZE_MAX) }));
        }
    }
    Ok(json!({ "text": "The store has no state with this key." }))
}

/// Returns what each function with jobs declares, and what operators have set for it.
pub(super) async fn controls(store: Store) -> Result<Value, StoreError> {
    let functions = all_controls(&store.rows()).await?;
    Ok(json!({ "functions": BTreeMap::from_iter(functions) }))
}

/// Returns the view of a server, a page of its log, and its timers and messages.
pub(super) async fn details(store: Store, lookup: Lookup) -> Result<Value, StoreError> {
    for key in lookup.keys() {
        let key = Key::new(lookup.kind.as_str(), key);
        let details = Details::read(store.backend().auxiliary(), &key, lookup.before).await?;
        if !details.is_empty() {
            return Ok(shown(&key, &details));
        }
        // The details must belong to the state that `read` has found.
        if store
            .read_as::<IgnoredAny>(&lookup.kind, key.key.clone())
            .await?
            .is_some()
        {
            if details.has_log() {
                return Ok(shown(&key, &details));
            }
            break;
        }
    }
    Ok(json!({}))
}

pub(super) fn shown(key: &Key, details: &Details) -> Value {
    let Details {
        view, log, waiting, ..
    } = details;
    let entries = log.entries.iter().map(|(number, data)| {
        let text = Shown::of(data).line(ENTRY_SIZE_MAX);
        json!({ "number": number, "text": text, "time": details.entry_times.get(number) })
    });
    let log = if details.has_log() {
        json!({ "first": log.first, "next": log.next, "entries": Vec::from_iter(entries) })
    } else {
        Value::Null
    };
    let rows = waiting
        .iter()
        .take(PAGE_SIZE)
        .map(|message| messages::row(&Listed::new(key, message)));
    json!({
        "view": view.as_ref().map(|view| &*view.json), "log": log,
        "waiting": Vec::from_iter(rows),
        "has_more_waiting": details.has_more_waiting || waiting.len() > PAGE_SIZE,
    })
}

fn row(state: &StateInfo) -> Value {
    json!({
        "id": id_of(&state.key), "key": format!("{:?}", state.key), "version": state.version,
        "format": state.format, "size": state.size, "due": state.due,
    })
}
