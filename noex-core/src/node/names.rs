//! Local names. Each one belongs to one process, and is freed when the process exits.

use std::sync::Arc;

use dashmap::Entry;
use thiserror::Error;

use super::LocalNode;
use crate::id::Pid;
use crate::process::AnyProcess;
use crate::sorted::sort;

/// The maximum length of a name in bytes.
const NAME_SIZE_MAX: usize = 255;

/// Why a name was not registered.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum NameError {
    /// Another process holds the name.
    #[error("the name is held by {0}")]
    Taken(Pid),
    /// The process has exited, or is on another node.
    #[error("no such process on this node")]
    NoProcess,
    /// The name is empty, or longer than 255 bytes.
    #[error("a name has 1 to 255 bytes")]
    Invalid,
}

crate::exit_reason_from!(NameError);

impl LocalNode {
    /// Registers a local name for a process on this node. The name is freed when the process exits.
    ///
    /// # Errors
    /// Returns a [`NameError`] if the name was not registered. In that case, nothing is changed.
    pub fn register(&self, name: &str, pid: Pid) -> Result<(), NameError> {
        if name.is_empty() || name.len() > NAME_SIZE_MAX {
            return Err(NameError::Invalid);
        }
        let process = self.process(pid).ok_or(NameError::NoProcess)?;
        let name: Arc<str> = name.into();
        match self.inner().names.entry(Arc::clone(&name)) {
            // The start of a child registers the names again that it has kept.
            Entry::Occupied(held) if *held.get() == pid && process.mailbox().kept().is_some() => {
                let claim = |unclaimed: &mut Vec<_>| unclaimed.retain(|other| *other != name);
                process.mailbox().with_unclaimed_names(claim);
                Ok(())
            }
            Entry::Occupied(held) => Err(NameError::Taken(*held.get())),
            Entry::Vacant(free) => {
                let named = process.relations().lock().add_name(Arc::clone(&name));
                named.map_err(|_ended| NameError::NoProcess)?;
                free.insert(pid);
                Ok(())
            }
        }
    }

    /// Frees a local name. Returns the process that held it, if any.
    pub fn unregister(&self, name: &str) -> Option<Pid> {
        let Entry::Occupied(held) = self.inner().names.entry(name.into()) else {
            return None;
        };
        // Keep the entry locked, so that a new registration of the name can't be undone here.
        if let Some(process) = self.process(*held.get()) {
            process.relations().lock().remove_name(held.key());
        }
        Some(held.remove())
    }

    /// Returns the process that is registered under the given local name.
    #[must_use]
    pub fn whereis(&self, name: &str) -> Option<Pid> {
        self.inner().names.get(name).map(|entry| *entry)
    }

    /// Returns all local names, sorted.
    #[must_use]
    pub fn names(&self) -> Vec<(Arc<str>, Pid)> {
        let mut names: Vec<_> = self
            .inner()
            .names
            .iter()
            .map(|entry| (Arc::clone(entry.key()), *entry))
            .collect();
        sort(&mut names);
        names
    }

    /// Returns the holder of a name after `ended`, which had it just now but no longer runs. A name
    /// that is [kept](crate::process::KeptMailbox) can pass on between two steps of a lookup.
    #[doc(hidden)]
    #[cold]
    #[must_use]
    pub fn next_holder(&self, name: &str, ended: Pid) -> Option<Pid> {
        self.whereis(name).filter(|holder| *holder != ended)
    }

    /// Returns the process that is registered under the given local name.
    pub(super) fn named_process(&self, name: &str) -> Option<Arc<dyn AnyProcess>> {
        let mut pid = self.whereis(name)?;
        loop {
            match self.process(pid) {
                Some(process) => return Some(process),
                None => pid = self.next_holder(name, pid)?,
            }
        }
    }

    /// Moves all local names of `from` to `to`. None of them is free in between.
    pub(crate) fn pass_names(&self, from: &dyn AnyProcess, to: &dyn AnyProcess) {
        let names = from.relations().lock().names();
        for name in &names {
            if let Some(mut holder) = self.inner().names.get_mut(name)
                && *holder == from.pid()
                && to.relations().lock().add_name(Arc::clone(name)).is_ok()
            {
                from.relations().lock().remove_name(name);
                *holder = to.pid();
            }
        }
        to.mailbox()
            .with_unclaimed_names(|unclaimed| *unclaimed = names);
    }

    /// Frees the names that a restarted child has inherited, but has not registered itself.
    pub(crate) fn free_unclaimed_names(&self, process: &dyn AnyProcess) {
        let mailbox = process.mailbox();
        let unclaimed = mailbox.with_unclaimed_names(|unclaimed| unclaimed.clone());
        for name in unclaimed.unwrap_or_default() {
            // The entry is locked first, because the child already runs, and can still claim the name.
            if let Entry::Occupied(held) = self.inner().names.entry(name)
                && *held.get() == process.pid()
                && mailbox.with_unclaimed_names(|names| names.contains(held.key())) == Some(true)
            {
                process.relations().lock().remove_name(held.key());
                held.remove();
            }
        }
    }
}
