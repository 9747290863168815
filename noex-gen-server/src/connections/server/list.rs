//! `List`: the connections of one server, by their monitors, their labels and their receivers.

use std::borrow::Borrow;
use std::mem;
use std::sync::Arc;

use noex_core::mailbox::Down;
use noex_core::sorted::{Entry, SortedMap, SortedSet};
use noex_core::{ExitReason, MonitorRef, Pid, effects};

use super::outlet::Outlet;
use crate::connections::ClientId;

/// The numbers of some clients, by their receivers.
pub(super) type Addressed = SortedMap<Pid, (Arc<Outlet>, Vec<u64>)>;

/// Each client has a monitor on its receiver, which ends when the client leaves.
pub(super) struct List<L> {
    listed: SortedMap<MonitorRef, Box<(L, ClientId)>>,
    /// The monitors of closed connections. Their `Down` must not reach a handler.
    closed: SortedSet<MonitorRef>,
    by_label: SortedMap<L, Monitors>,
    /// With the number of monitors on each receiver, in `listed` and in `closed`.
    outlets: SortedMap<Pid, (Arc<Outlet>, usize)>,
}

/// The connections with one label. Most labels have one, and a set would need far more memory for it.
enum Monitors {
    One(MonitorRef),
    Many(SortedSet<MonitorRef>),
}

/// What the end of a client's monitor has changed.
#[derive(PartialEq, Eq)]
pub(super) enum Removal {
    /// It was the last connection with its label.
    Label,
    Connection,
}

impl<L> Default for List<L> {
    fn default() -> Self {
        Self {
            listed: SortedMap::new(),
            closed: SortedSet::new(),
            by_label: SortedMap::new(),
            outlets: SortedMap::new(),
        }
    }
}

impl<L: Ord + Clone> List<L> {
    /// Lists a client, and returns its outlet. `new_outlet` is called if its receiver has none.
    pub(super) fn add(
        &mut self,
        client: ClientId,
        label: L,
        monitor: MonitorRef,
        new_outlet: impl FnOnce() -> Arc<Outlet>,
    ) -> Arc<Outlet> {
        match self.by_label.entry(label.clone()) {
            Entry::Occupied(mut entry) => entry.get_mut().insert(monitor),
            Entry::Vacant(entry) => _ = entry.insert(Monitors::One(monitor)),
        }
        self.listed.insert(monitor, Box::new((label, client)));

        let ClientId(receiver, _) = client;
        let (outlet, monitors) = self
            .outlets
            .entry(receiver)
            .or_insert_with(|| (new_outlet(), 0));
        *monitors += 1;
        Arc::clone(outlet)
    }

    /// Removes the client that has left. Returns `None` if the monitor is one of the program.
    pub(super) fn remove(&mut self, down: &Down) -> Option<Removal> {
        let mut removal = Removal::Connection;
        if let Some(client) = self.listed.remove(&down.monitor) {
            let (label, _) = *client;
            let monitors = self.by_label.get_mut(&label).expect("it is listed");
            if !monitors.remove_unless_last(down.monitor) {
                self.by_label.remove(&label);
                removal = Removal::Label;
            }
        } else if !self.closed.remove(&down.monitor) {
            return None;
        }

        let (outlet, monitors) = self.outlets.get_mut(&down.pid).expect("it has a monitor");
        *monitors -= 1;
        if *monitors == 0 {
            self.outlets.remove(&down.pid);
        } else if down.reason == ExitReason::NoConnection {
            // The client's mark may still arrive, but its private values will not. Values leave now
            // or after the commit.
            outlet.skip_number();
            let outlet = Arc::clone(outlet);
            effects::hold_or_run(move || outlet.skip_number());
        }
        Some(removal)
    }

    pub(super) fn close<Q: Ord + ?Sized>(&mut self, label: &Q) -> Addressed
    where
        L: Borrow<Q>,
    {
        match self.by_label.remove(label) {
            Some(monitors) => self.unlist(&monitors.to_vec()),
            None => Addressed::new(),
        }
    }

    pub(super) fn close_all(&mut self) -> Addressed {
        let by_label = mem::take(&mut self.by_label);
        self.unlist(&Vec::from_iter(
            by_label.values().flat_map(Monitors::to_vec),
        ))
    }

    pub(super) fn len(&self) -> usize {
        self.listed.len()
    }

    pub(super) fn contains(&self, monitor: MonitorRef) -> bool {
        self.listed.contains_key(&monitor)
    }

    pub(super) fn outlets(&self) -> Vec<Arc<Outlet>> {
        let outlets = self.outlets.values();
        outlets.map(|(outlet, _)| Arc::clone(outlet)).collect()
    }

    /// Returns the listed clients, if the receivers may still have closed ones.
    pub(super) fn except_closed(&self) -> Option<Addressed> {
        if self.closed.is_empty() {
            return None;
        }
        Some(self.addressed(&Vec::from_iter(self.listed.keys().copied())))
    }

    pub(super) fn labels(&self) -> Vec<L> {
        self.by_label.keys().cloned().collect()
    }

    /// Returns the listed label that is equal to this one.
    pub(super) fn find<Q: Ord + ?Sized>(&self, label: &Q) -> Option<&L>
    where
        L: Borrow<Q>,
    {
        self.by_label.get_key_value(label).map(|(label, _)| label)
    }

    pub(super) fn with_label<Q: Ord + ?Sized>(&self, label: &Q) -> Addressed
    where
        L: Borrow<Q>,
    {
        match self.by_label.get(label) {
            Some(Monitors::One(monitor)) => self.addressed(&[*monitor]),
            Some(monitors) => self.addressed(&monitors.to_vec()),
            None => Addressed::new(),
        }
    }

    fn unlist(&mut self, monitors: &[MonitorRef]) -> Addressed {
        let addressed = self.addressed(monitors);
        for monitor in monitors {
            self.listed.remove(monitor);
            self.closed.insert(*monitor);
        }
        addressed
    }

    fn addressed(&self, monitors: &[MonitorRef]) -> Addressed {
        let mut addressed = Addressed::new();
        for monitor in monitors {
            let (_, ClientId(receiver, number)) = *self.listed[monitor];
            let (outlet, _) = &self.outlets[&receiver];
            let (_, numbers) = addressed
                .entry(receiver)
                .or_insert_with(|| (Arc::clone(outlet), Vec::new()));
            numbers.push(number);
        }
        addressed
    }
}

impl Monitors {
    fn insert(&mut self, monitor: MonitorRef) {
        match self {
            Self::One(first) => *self = Self::Many([*first, monitor].into()),
            Self::Many(monitors) => _ = monitors.insert(monitor),
        }
    }

    /// Returns `false` if `monitor` is the last one.
    fn remove_unless_last(&mut self, monitor: MonitorRef) -> bool {
        match self {
            Self::Many(monitors) if monitors.len() > 1 => monitors.remove(&monitor),
            Self::One(_) | Self::Many(_) => false,
        }
    }

    fn to_vec(&self) -> Vec<MonitorRef> {
        match self {
            Self::One(monitor) => vec![*monitor],
            Self::Many(monitors) => monitors.iter().copied().collect(),
        }
    }
}
