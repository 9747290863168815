//! The names of a durable server that is not an entity. Its node may have to leave them to a node
//! with another store.

use std::future::ready;
use std::sync::Arc;

use noex_core::{LocalNode, NameError, Pid};
use noex_gen_server::Name;
use noex_gen_server::durable::{
    BoxFuture, Registration, ServerType, StartingServer, StateLocation,
};

use super::Records;
use super::opening::key_of;
use crate::backend::Key;
use crate::blame::Eviction;
use crate::conflicts::{Conflicts, Joiner, Refusal, States, Subject};
use crate::shapes::ShapeRecords;

/// A server whose names are not registered yet.
struct Unnamed {
    node: LocalNode,
    pid: Pid,
    has_parent: bool,
    key: Key,
    item: Arc<str>,
    server_type: ServerType,
    shapes: Arc<ShapeRecords>,
}

/// Registers the names of a server. If a node outside of the cluster may run this server, it is
/// joined first, so that its name counts as taken.
pub(super) fn register(
    records: &Records,
    server: &dyn StartingServer,
    location: &StateLocation,
    names: Vec<Box<dyn Name>>,
) -> BoxFuture<'static, Registration> {
    let conflicts = &records.conflicts;
    let server_type = server.server_type();
    let server = Unnamed {
        node: server.node().clone(),
        pid: server.pid(),
        has_parent: server.has_parent(),
        key: key_of(server_type.protocol, location),
        item: Arc::clone(&location.item),
        server_type,
        shapes: Arc::clone(&records.shapes),
    };
    // A host has looked for the rivals of its children, and has compared its store.
    if location.host.is_some() {
        return register_now(conflicts, &server, names);
    }
    let may_have_rivals = Joiner::may_have_rivals(&server.node, conflicts);
    let undecided = names
        .iter()
        .filter_map(|name| name.as_key())
        .find(|name| conflicts.is_undecided(name))
        .map(String::from);
    if !may_have_rivals && undecided.is_none() {
        return register_now(conflicts, &server, names);
    }

    let conflicts = conflicts.clone();
    Box::pin(async move {
        if may_have_rivals {
            let items = [Arc::clone(&server.item)];
            conflicts.join_rivals(&server.node, &items).await;
        }
        if let Some(name) = undecided {
            conflicts.until(|| !conflicts.is_undecided(&name)).await;
        }
        register_now(&conflicts, &server, names).await
    })
}

/// Registers the names of a server, and makes the cluster-wide ones subjects of comparisons.
fn register_now(
    conflicts: &Conflicts,
    server: &Unnamed,
    names: Vec<Box<dyn Name>>,
) -> BoxFuture<'static, Registration> {
    let node = &server.node;
    let pid = server.pid;
    let barred = || Box::pin(ready(Registration::Barred(Eviction::WrongStore.into())));
    let refusal = conflicts.refusal(&server.key);
    if refusal == Some(Refusal::Lost) {
        // The names are left to the node with the other store.
        return barred();
    }

    let mut subjects = Vec::new();
    for name in names {
        if let Some(text) = name.as_key()
            && name.released(node, pid).is_some()
        {
            let states = States {
                kind: Arc::clone(&server.key.kind),
                name: Some(Arc::clone(&server.item)),
            };
            conflicts.add_name(node, pid, text, states);
            subjects.push(Subject::Name(text.into()));
        }
        if let Err(error) = name.register(node, pid) {
            return refused(conflicts, server, error, name);
        }
    }
    for subject in &subjects {
        conflicts.set_ready(subject);
    }

    match refusal {
        Some(Refusal::Disputed | Refusal::Lost) => barred(),
        None => Box::pin(ready(Registration::Done)),
    }
}

/// If a process of another node has the name, compares the stores of the two nodes first.
fn refused(
    conflicts: &Conflicts,
    server: &Unnamed,
    error: NameError,
    name: Box<dyn Name>,
) -> BoxFuture<'static, Registration> {
    let (NameError::Taken(holder), Some(text)) = (&error, name.as_key()) else {
        return Box::pin(ready(Registration::Refused(error, name)));
    };
    if server.has_parent {
        conflicts.keep_name(text);
    }
    let other = holder.creation();
    let subject = Subject::Name(text.into());
    let node = server.node.clone();
    let conflicts = conflicts.clone();
    let shapes = Arc::clone(&server.shapes);
    let server_type = server.server_type;
    Box::pin(async move {
        if other != node.creation() {
            conflicts.contest(&node, other, subject).await;
            // A standby would otherwise only fail when it has to take over.
            if let Err(reason) = shapes.admit(&node, &server_type).await {
                return Registration::Failed(reason);
            }
        }
        Registration::Refused(error, name)
    })
}
