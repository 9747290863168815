//! `Names`: the names under which the dashboard shows processes.

use std::collections::{BTreeMap, BTreeSet};

use noex_core::id::EncodedKey;
use noex_core::{LocalNode, Pid};

use crate::processes::global_names;

/// The maximum length of a name in bytes. Longer names are truncated.
const NAME_SIZE_MAX: usize = 128;

/// The display names of a set of processes.
#[derive(Debug, Default)]
pub(crate) struct Names {
    by_pid: BTreeMap<Pid, String>,
    /// How many names `find` had to read. Used to estimate the cost of the search.
    pub(crate) searched: usize,
}

impl Names {
    pub(crate) fn find(node: &LocalNode, pids: impl IntoIterator<Item = Pid>) -> Self {
        let pids: BTreeSet<Pid> = pids.into_iter().collect();
        let mut names = Self::default();
        for_each_name(node, |pid, name| {
            names.searched += 1;
            if pids.contains(&pid) {
                names.add(pid, &name());
            }
        });
        names
    }

    /// Sets the name of a process, unless it already has one.
    pub(crate) fn add(&mut self, pid: Pid, name: &str) {
        self.by_pid.entry(pid).or_insert_with(|| cut(name));
    }

    pub(crate) fn of(&self, pid: Pid) -> Option<String> {
        self.by_pid.get(&pid).cloned()
    }
}

/// Calls `visit` for each local name, cluster-wide name and entity of this node. The name is passed
/// as a closure, so that it is only formatted when needed.
pub(crate) fn for_each_name(node: &LocalNode, mut visit: impl FnMut(Pid, &dyn Fn() -> String)) {
    for (name, pid) in node.names().into_iter().chain(global_names(node)) {
        visit(pid, &|| name.to_string());
    }
    for table in node.entity_tables() {
        let kind = short_type(table.name());
        table.for_each(&mut |_slot, key, pid| visit(pid, &|| format!("{kind}/{}", key_text(key))));
    }
}

fn key_text(key: &EncodedKey) -> String {
    let text = format!("{key:?}");
    // A string that needs no escapes is shown without its quotes.
    match text
        .strip_prefix('"')
        .and_then(|rest| rest.strip_suffix('"'))
    {
        Some(plain) if !plain.contains('\\') => plain.to_owned(),
        Some(_) | None => text,
    }
}

/// Removes the paths from the name of a type: `a::Pool<b::Job>` becomes `Pool<Job>`.
pub(crate) fn short_type(name: &str) -> String {
    let paths = name.split_inclusive(['<', '(', '[', '&', ' ']);
    let short: String = paths.filter_map(|path| path.rsplit("::").next()).collect();
    cut(&short)
}

pub(crate) fn cut(name: &str) -> String {
    name[..name.floor_char_boundary(NAME_SIZE_MAX)].to_owned()
}
