//! The names of a durable server that is not an entity. Its node may have to leave them to a node
//! with another store.

use std::future::ready;
use std::sync::Arc;

use noex_core::NameError;
use noex_gen_server::Name;
use noex_gen_server::durable::{BoxFuture, Registration, StartingServer, StateLocation};

use super::opening::key_of;
use crate::conflicts::{Refusal, Subject};
use crate::{Eviction, States, Store};

/// Registers the names of a server, and tells the store about the cluster-wide ones.
pub(super) fn register(
    store: &Store,
    server: &dyn StartingServer,
    location: &StateLocation,
    names: Vec<Box<dyn Name>>,
) -> BoxFuture<'static, Registration> {
    let node = server.node();
    let pid = server.pid();
    let kind = server.server_type().protocol;
    let barred = || Box::pin(ready(Registration::Barred(Eviction::WrongStore.into())));
    let refusal = store.refusal(&key_of(kind, location));
    if refusal == Some(Refusal::Lost) {
        // The names are left to the node with the other store.
        return barred();
    }
    for name in names {
        if let Some(text) = name.as_key()
            && name.released(node, pid).is_some()
        {
            let states = States {
                kind: kind.into(),
                name: Some(Arc::clone(&location.item)),
            };
            store.add_name(node, pid, text, states);
        }
        if let Err(error) = name.register(node, pid) {
            return refused(store, server, error, name);
        }
    }
    match refusal {
        Some(Refusal::Disputed | Refusal::Lost) => barred(),
        None => Box::pin(ready(Registration::Done)),
    }
}

/// If a process of another node has the name, compares the stores of the two nodes first.
fn refused(
    store: &Store,
    server: &dyn StartingServer,
    error: NameError,
    name: Box<dyn Name>,
) -> BoxFuture<'static, Registration> {
    let (NameError::Taken(holder), Some(text)) = (&error, name.as_key()) else {
        return Box::pin(ready(Registration::Refused(error, name)));
    };
    if server.has_parent() {
        store.keep_name(text);
    }
    let other = holder.creation();
    let subject = Subject::Name(text.into());
    let node = server.node().clone();
    let store = store.clone();
    Box::pin(async move {
        if other != node.creation() {
            store.contest(&node, other, subject).await;
        }
        Registration::Refused(error, name)
    })
}
