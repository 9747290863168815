//! Pure: `Subjects`, the durable servers that this node wants to run, and those that it refuses to
//! run because another node has another store for them.
//!
//! A node calls the following servers only on nodes that use the same store, and all other servers
//! on any node:
//!
//! - the types that it hosts;
//! - the entity types that had states in its store when it opened the store;
//! - the durable children of its distributed supervisors;
//! - the `Global` names under which it runs a durable server, or has a child that stands by.

use std::sync::Arc;

use noex_core::sorted::{SortedMap, SortedSet};
use serde::{Deserialize, Serialize};

use super::standing::Refusal;
use crate::backend::Row;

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

/// What a cluster-wide name is to this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum NameStatus {
    /// It is not a subject.
    Foreign,
    /// This node runs its server, or stands by for it.
    Wanted,
    Refused,
}

#[derive(Debug, Default)]
pub(crate) struct Subjects {
    hosts: SortedMap<Arc<str>, Entry>,
    names: SortedMap<Arc<str>, Entry>,
    /// A refusal lasts until the node ends. Otherwise a node would take over with the wrong store
    /// as soon as the other one stops.
    refused: SortedMap<States, Refusal>,
    /// Whether all durable servers are refused, because the store is a copy.
    refuses_all: bool,
    /// Whether any subject has ever been ready.
    has_been_ready: bool,
}

#[derive(Debug, Default)]
struct Entry {
    states: Arc<[States]>,
    users: usize,
    /// How many of the users are undecided contests.
    contests: usize,
    /// Whether this node has begun to run the subject, or stands by for a node with the same store.
    is_ready: bool,
    /// The row that this node has written after `init`, if the store had no state for this name.
    initial: Option<Row>,
}

impl Subjects {
    /// Adds a subject, until [`remove`](Self::remove) is called as often as this method. The names
    /// of a host's children are subjects too.
    pub(crate) fn add(&mut self, subject: &Subject, states: &Arc<[States]>) {
        for (name, child) in children(subject, states) {
            self.add(&name, &[child.clone()].into());
        }
        let (entries, name) = self.entries(subject);
        let entry = entries.entry(name).or_default();
        entry.states = Arc::clone(states);
        entry.users += 1;
    }

    /// Undoes an [`add`](Self::add) with the same arguments.
    pub(crate) fn remove(&mut self, subject: &Subject, states: &[States]) {
        for (name, _) in children(subject, states) {
            self.remove(&name, &[]);
        }
        let (entries, name) = self.entries(subject);
        let entry = entries.get_mut(&name).expect("it was added");
        entry.users -= 1;
        if entry.users == 0 {
            entries.remove(&name);
        }
    }

    /// Keeps a subject until [`end_contest`](Self::end_contest) is called with the same arguments.
    pub(crate) fn begin_contest(&mut self, subject: &Subject, states: &Arc<[States]>) {
        self.add(subject, states);
        let (entries, name) = self.entries(subject);
        entries.get_mut(&name).expect("it was added").contests += 1;
    }

    pub(crate) fn end_contest(&mut self, subject: &Subject, states: &[States]) {
        let (entries, name) = self.entries(subject);
        entries.get_mut(&name).expect("it was added").contests -= 1;
        self.remove(subject, states);
    }

    pub(crate) fn set_ready(&mut self, subject: &Subject) {
        let (entries, name) = self.entries(subject);
        let Some(entry) = entries.get_mut(&name) else {
            return;
        };
        entry.is_ready = true;
        let states = Arc::clone(&entry.states);
        for (name, _) in children(subject, &states) {
            self.set_ready(&name);
        }
        self.has_been_ready = true;
    }

    /// Leaves all present and future subjects to other nodes.
    pub(crate) const fn refuse_all(&mut self) {
        self.refuses_all = true;
    }

    /// Keeps a name that is a subject now until the node ends.
    pub(crate) fn keep(&mut self, name: &str) {
        if let Some(entry) = self.names.get_mut(name) {
            entry.users += 1;
        }
    }

    pub(crate) fn set_initial(&mut self, name: &str, row: Row) {
        if let Some(entry) = self.names.get_mut(name) {
            entry.initial = Some(row);
        }
    }

    /// Refuses the states of a subject, and keeps the subject. Returns `false` if they are all
    /// refused already.
    pub(crate) fn refuse(
        &mut self,
        subject: &Subject,
        states: &Arc<[States]>,
        why: Refusal,
    ) -> bool {
        self.add(subject, states);
        let before = self.refused.len();
        for states in states.iter() {
            self.refused.entry(states.clone()).or_insert(why);
        }
        self.refused.len() > before
    }

    pub(crate) fn states(&self, subject: &Subject) -> Option<Arc<[States]>> {
        self.entry(subject).map(|entry| Arc::clone(&entry.states))
    }

    /// Returns the subjects that are ready, without the children that their hosts include.
    pub(crate) fn ready(&self) -> Vec<Subject> {
        let mut subjects = Vec::new();
        let mut children = SortedSet::new();
        for (name, host) in self.hosts.iter().filter(|(_, host)| host.is_ready) {
            subjects.push(Subject::Host(Arc::clone(name)));
            children.extend(host.states.iter().filter_map(|states| states.name.as_ref()));
        }
        for (name, entry) in &self.names {
            if entry.is_ready && !children.contains(name) {
                subjects.push(Subject::Name(Arc::clone(name)));
            }
        }
        subjects
    }

    pub(crate) fn is_ready(&self, subject: &Subject) -> bool {
        self.entry(subject).is_some_and(|entry| entry.is_ready)
    }

    pub(crate) const fn refuses_all(&self) -> bool {
        self.refuses_all
    }

    pub(crate) const fn has_been_ready(&self) -> bool {
        self.has_been_ready
    }

    /// Returns `true` if the server `name` is not ready, and a contest for it has no outcome yet.
    pub(crate) fn is_undecided(&self, name: &str) -> bool {
        let entry = self.names.get(name);
        entry.is_some_and(|entry| !entry.is_ready && entry.contests > 0)
    }

    /// Returns `true` if `row` has only what `init` has returned on this node. The version alone
    /// does not show that, because a change replaces a row that is still queued.
    pub(crate) fn is_initial(&self, name: &str, row: &Row) -> bool {
        self.names
            .get(name)
            .and_then(|entry| entry.initial.as_ref())
            == Some(row)
    }

    pub(crate) fn status_of(&self, name: &str) -> NameStatus {
        let Some(entry) = self.names.get(name) else {
            return NameStatus::Foreign;
        };
        if self.refuses_all
            || entry
                .states
                .iter()
                .any(|states| self.refused.contains_key(states))
        {
            NameStatus::Refused
        } else {
            NameStatus::Wanted
        }
    }

    pub(crate) fn has_lost(&self, states: &[States]) -> bool {
        let is_lost = |states| self.refused.get(states) == Some(&Refusal::Lost);
        self.refuses_all || states.iter().any(is_lost)
    }

    /// Returns the refusal of the first states that `is_wanted` selects.
    pub(crate) fn refusal(&self, is_wanted: impl Fn(&States) -> bool) -> Option<Refusal> {
        if self.refuses_all {
            return Some(Refusal::Lost);
        }
        self.refused
            .iter()
            .find(|(states, _)| is_wanted(states))
            .map(|(_, refusal)| *refusal)
    }

    fn entry(&self, subject: &Subject) -> Option<&Entry> {
        match subject {
            Subject::Host(name) => self.hosts.get(name),
            Subject::Name(name) => self.names.get(name),
        }
    }

    fn entries(&mut self, subject: &Subject) -> (&mut SortedMap<Arc<str>, Entry>, Arc<str>) {
        match subject {
            Subject::Host(name) => (&mut self.hosts, Arc::clone(name)),
            Subject::Name(name) => (&mut self.names, Arc::clone(name)),
        }
    }
}

/// Returns the names of the children, each with its state, if `subject` is a host.
fn children<'a>(
    subject: &Subject,
    states: &'a [States],
) -> impl Iterator<Item = (Subject, &'a States)> + use<'a> {
    let states = match subject {
        Subject::Host(_) => states,
        Subject::Name(_) => &[],
    };
    let named = |child: &'a States| Some((Subject::Name(child.name.clone()?), child));
    states.iter().filter_map(named)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backend::Key;
    use crate::backend::Version;

    fn host() -> (Subject, Arc<[States]>) {
        let kind = "k".into();
        let name = Some("s/x".into());
        (Subject::Host("s".into()), [States { kind, name }].into())
    }

    #[test]
    fn the_children_of_a_removed_host_stay_subjects_only_if_they_are_refused() {
        let mut subjects = Subjects::default();
        let (host, states) = host();
        subjects.add(&host, &states);
        subjects.remove(&host, &states);
        assert_eq!(subjects.status_of("s/x"), NameStatus::Foreign);
        subjects.add(&host, &states);
        subjects.refuse(&host, &states, Refusal::Lost);
        subjects.remove(&host, &states);
        assert_eq!(subjects.status_of("s/x"), NameStatus::Refused);
    }

    #[test]
    fn a_change_with_the_first_version_is_not_the_initial_state() {
        let row = |data: &'static str| Row {
            key: Key::claim(b"x"),
            version: Version::FIRST,
            format: 0,
            due: None,
            data: Some(data.into()),
        };
        let mut subjects = Subjects::default();
        let (host, states) = host();
        subjects.add(&host, &states);
        assert!(!subjects.is_initial("s/x", &row("0")));
        subjects.set_initial("s/x", row("0"));
        assert!(subjects.is_initial("s/x", &row("0")));
        assert!(!subjects.is_initial("s/x", &row("7")));
    }
}
