//! Pure: `Subjects`, the durable servers that this node wants to run, and those that it refuses to
//! run because another node has another store for them.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::standing::Refusal;

/// What two nodes can both run.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum Subject {
    /// The distributed supervisor or the entity host with this name.
    Host(Arc<str>),
    /// The server with this cluster-wide name.
    Name(Arc<str>),
}

/// Selects stored states.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[expect(clippy::exhaustive_structs, reason = "only hosts create it")]
pub struct States {
    /// The protocol name of the servers.
    pub kind: Arc<str>,
    /// The name of one server, or `None` for all entities of the kind.
    pub name: Option<Arc<str>>,
}

#[derive(Debug, Default)]
pub(super) struct Subjects {
    hosts: BTreeMap<Arc<str>, Entry>,
    names: BTreeMap<Arc<str>, Entry>,
    /// A refusal lasts until the node ends. Otherwise a node would take over with the wrong store
    /// as soon as the other one stops.
    refused: BTreeMap<States, Refusal>,
}

#[derive(Debug, Default)]
struct Entry {
    states: Arc<[States]>,
    users: usize,
}

impl Subjects {
    /// Adds a subject, until [`remove`](Self::remove) is called as often as this method.
    pub(super) fn add(&mut self, subject: &Subject, states: Arc<[States]>) {
        let (entries, name) = self.entries(subject);
        let entry = entries.entry(name).or_default();
        (entry.states, entry.users) = (states, entry.users + 1);
    }

    pub(super) fn remove(&mut self, subject: &Subject) {
        let (entries, name) = self.entries(subject);
        let entry = entries.get_mut(&name).expect("it was added");
        entry.users -= 1;
        if entry.users == 0 {
            entries.remove(&name);
        }
    }

    /// Refuses the states of a subject, and keeps the subject. Returns `false` if they are all
    /// refused already.
    pub(super) fn refuse(
        &mut self,
        subject: &Subject,
        states: &Arc<[States]>,
        why: Refusal,
    ) -> bool {
        self.add(subject, Arc::clone(states));
        let before = self.refused.len();
        for states in states.iter() {
            self.refused.entry(states.clone()).or_insert(why);
        }
        self.refused.len() > before
    }

    pub(super) fn states(&self, subject: &Subject) -> Option<Arc<[States]>> {
        let entry = match subject {
            Subject::Host(name) => self.hosts.get(name),
            Subject::Name(name) => self.names.get(name),
        };
        entry.map(|it| Arc::clone(&it.states))
    }

    pub(super) fn hosts(&self) -> Vec<(Arc<str>, Arc<[States]>)> {
        let hosts = self.hosts.iter();
        let hosts = hosts.map(|(name, it)| (Arc::clone(name), Arc::clone(&it.states)));
        hosts.collect()
    }

    /// Returns `None` if the name is not a subject of this node.
    pub(super) fn refuses_name(&self, name: &str) -> Option<bool> {
        let states = &self.names.get(name)?.states;
        Some(states.iter().any(|it| self.refused.contains_key(it)))
    }

    pub(super) fn has_lost(&self, states: &[States]) -> bool {
        let is_lost = |it| self.refused.get(it) == Some(&Refusal::Lost);
        states.iter().any(is_lost)
    }

    /// Returns the refusal of the first states that `is_wanted` selects.
    pub(super) fn refusal(&self, is_wanted: impl Fn(&States) -> bool) -> Option<Refusal> {
        let found = self.refused.iter().find(|(states, _)| is_wanted(states));
        found.map(|(_, refusal)| *refusal)
    }

    fn entries(&mut self, subject: &Subject) -> (&mut BTreeMap<Arc<str>, Entry>, Arc<str>) {
        match subject {
            Subject::Host(name) => (&mut self.hosts, Arc::clone(name)),
            Subject::Name(name) => (&mut self.names, Arc::clone(name)),
        }
    }
}
