//! `ShapeRecords`: a node's copies of the records, and the check before a type first starts.
//!
//! After each new lease, a node appends those of its shapes that are missing, so that a restore
//! does not make the running release unknown. A row with a wrong checksum counts as empty, so that
//! damage refuses no program. The types that run on one node under one protocol name count as one
//! program, and are not compared with each other.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use noex_core::codec::shape::Shapes;
use noex_core::explorer::{self, Data};
use noex_core::sorted::SortedMap;
use noex_core::{ExitReason, LocalNode};
use noex_gen_server::durable::ServerType;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::sleep;

use super::arguments::{self, new_release, repeated_release};
use super::later_arguments::LaterArguments;
use super::own_type::OwnType;
use super::shape_record::{Entry, ShapeRecord};
use crate::backend::{BackendError, Key, LeaseId, Replacement, Row, Scan, Version, read_row};
use crate::conflicts::Conflicts;
use crate::explorer::PreviousRelease;
use crate::leases::{Lease, Leases};

/// How often a start tries to write a record that other nodes keep changing, or that is locked.
const ATTEMPTS_MAX: u32 = 8;
const ATTEMPT_DELAY: Duration = Duration::from_millis(10);

/// The limits of the delay after a request has failed.
const RETRY_DELAY_MIN: Duration = Duration::from_millis(100);
const RETRY_DELAY_MAX: Duration = Duration::from_mins(1);

#[derive(Debug)]
pub(crate) struct ShapeRecords {
    leases: Leases,
    conflicts: Conflicts,
    /// The lease under which the records were first read.
    first_lease: Option<LeaseId>,
    protocols: Mutex<SortedMap<String, Arc<Protocol>>>,
    /// Signals that the store may lack the entries of a type that has started.
    has_unwritten: Notify,
}

#[derive(Debug)]
struct Protocol {
    key: Key,
    /// Taken for each request, so that an older answer never replaces a newer one.
    turn: tokio::sync::Mutex<()>,
    known: Mutex<Known>,
}

#[derive(Debug)]
struct Known {
    /// The row as it was last read or written, and its contents.
    row: Row,
    record: Arc<ShapeRecord>,
    /// The types that have started on this node. They are never checked again.
    started: Vec<OwnType>,
    /// Reads are numbered from 1.
    last_sent_read: u64,
    last_answered_read: u64,
}

impl ShapeRecords {
    /// `rows` are those that the store had when it was opened.
    pub(crate) fn new(leases: Leases, conflicts: Conflicts, rows: Vec<Row>) -> Self {
        let records = Self {
            first_lease: leases.lease_number().ok(),
            leases,
            conflicts,
            protocols: Mutex::default(),
            has_unwritten: Notify::new(),
        };
        for row in rows {
            if let Some(protocol) = row.key.protocol_of_shapes() {
                records.protocol(protocol).set_row(row);
            }
        }
        records
    }

    /// Compares a type with the record before it first starts on `node`, and records it.
    ///
    /// If the store fails, the node's copy of the record decides, and [`keep`](Self::keep) writes
    /// the entries later.
    pub(crate) async fn admit(
        self: &Arc<Self>,
        node: &LocalNode,
        server_type: &ServerType,
    ) -> Result<(), ExitReason> {
        if self.own(server_type).is_some() {
            return Ok(());
        }
        server_type.check_protocol().map_err(ExitReason::error)?;
        let protocol = self.protocol(server_type.protocol);
        LaterArguments::add_type(node, server_type.protocol, server_type.parameters, self);
        let own = OwnType::probe(server_type);
        if protocol.unrecorded(node, Some(&own)).is_empty() {
            protocol.add_started(own);
            return Ok(());
        }

        let _turn = protocol.turn.lock().await;
        if self.own(server_type).is_some() {
            return Ok(());
        }
        if protocol.record().is_damaged() {
            noex_core::info!(
                protocol = server_type.protocol,
                "the recorded shapes are damaged: starting without comparing this type with them, \
                 and recording it again"
            );
        }
        let check = Box::pin(self.check_and_record(node, &protocol, &own));
        let is_recorded = check.await.map_err(ExitReason::error)?;
        protocol.add_started(own);
        if !is_recorded {
            self.has_unwritten.notify_one();
        }
        Ok(())
    }

    /// Writes the entries that the store may lack, for as long as `lease` lasts.
    pub(crate) async fn keep(&self, lease: &Lease) -> Infallible {
        // A restore ends all leases.
        if Some(lease.number) != self.first_lease {
            self.has_unwritten.notify_one();
        }
        loop {
            self.has_unwritten.notified().await;
            let mut delay = RETRY_DELAY_MIN;
            while self.record_started(&lease.node).await != Ok(true) {
                sleep(delay).await;
                delay = RETRY_DELAY_MAX.min(2 * delay);
            }
        }
    }

    /// Returns this node's copy of a record. It stays the same `Arc` until the record changes.
    pub(crate) fn cached(&self, protocol: &str) -> Arc<ShapeRecord> {
        self.protocol(protocol).record()
    }

    /// Returns a record as it is at some moment after this call. Concurrent callers share a read.
    pub(crate) async fn read_again(
        &self,
        protocol: &str,
    ) -> Result<Arc<ShapeRecord>, BackendError> {
        let protocol = self.protocol(protocol);
        let too_early = protocol.known.lock().last_sent_read;
        let _turn = protocol.turn.lock().await;
        if protocol.known.lock().last_answered_read <= too_early {
            self.read(&protocol).await?;
        }
        Ok(protocol.record())
    }

    /// Repeats [`read_again`](Self::read_again) until it succeeds, or `lease` has ended.
    pub(crate) async fn read_under(
        &self,
        lease: &Lease,
        protocol: &str,
    ) -> Result<Arc<ShapeRecord>, BackendError> {
        while lease.with(|_| ()).is_some() {
            match self.read_again(protocol).await {
                Ok(record) => return Ok(record),
                Err(_unavailable) => sleep(RETRY_DELAY_MIN).await,
            }
        }
        Err(BackendError::LeaseLost)
    }

    /// Returns the shapes of a type, if it has started on this node.
    pub(crate) fn own(&self, server_type: &ServerType) -> Option<Arc<Shapes>> {
        let protocol = self.protocol(server_type.protocol);
        let known = protocol.known.lock();
        let own = known
            .started
            .iter()
            .find(|own| own.name == server_type.name)?;
        Some(Arc::clone(&own.shapes))
    }

    /// Returns `Ok(false)` if the type may start, but is not recorded yet.
    async fn check_and_record(
        &self,
        node: &LocalNode,
        protocol: &Protocol,
        own: &OwnType,
    ) -> Result<bool, String> {
        let refusal = || {
            if is_previous(node) {
                return None;
            }
            let known = protocol.known.lock();
            own.refusal(&known.record, &known.started)
        };
        // An operator may have accepted the shape since the store was opened.
        if refusal().is_some() {
            let _the_copy_decides = self.read(protocol).await;
        }

        for _ in 0..ATTEMPTS_MAX {
            // A search begins with an empty store, but stands for one that is in use.
            if let Some(refusal) = refusal()
                && (explorer::is_installed() || self.has_states(own.protocol).await)
            {
                explorer::cannot_decode(Data::State, &refusal);
                return Err(refusal);
            }
            match self.write(node, protocol, Some(own)).await {
                Ok(true) => return Ok(true),
                Ok(false) => sleep(ATTEMPT_DELAY).await,
                Err(_unavailable) => break,
            }
            if self.read(protocol).await.is_err() {
                break;
            }
        }
        Ok(false)
    }

    async fn has_states(&self, kind: &str) -> bool {
        let first = Scan::first_states(kind.into(), 1);
        match self.leases.backend().scan(&first).await {
            Ok(states) => !states.is_empty(),
            Err(_unavailable) => self.conflicts.had_states_of(kind),
        }
    }

    /// Returns `Ok(false)` if a record has changed meanwhile.
    async fn record_started(&self, node: &LocalNode) -> Result<bool, BackendError> {
        let protocols = Vec::from_iter(self.protocols.lock().values().cloned());
        let mut is_complete = true;
        for protocol in protocols {
            let _turn = protocol.turn.lock().await;
            if !protocol.known.lock().started.is_empty() {
                self.read(&protocol).await?;
                is_complete &= self.write(node, &protocol, None).await?;
            }
        }
        Ok(is_complete)
    }

    /// The caller must have the turn.
    async fn read(&self, protocol: &Protocol) -> Result<(), BackendError> {
        protocol.known.lock().last_sent_read += 1;
        protocol.set_row(read_row(self.leases.backend(), &protocol.key).await?);
        let mut known = protocol.known.lock();
        known.last_answered_read = known.last_sent_read;
        Ok(())
    }

    /// Adds the entries that are [unrecorded](Protocol::unrecorded). Returns `Ok(false)` if the row
    /// has changed since it was read. The caller must have the turn.
    async fn write(
        &self,
        node: &LocalNode,
        protocol: &Protocol,
        starting: Option<&OwnType>,
    ) -> Result<bool, BackendError> {
        let entries = protocol.unrecorded(node, starting);
        if entries.is_empty() {
            return Ok(true);
        }
        let data = if is_previous(node) {
            protocol.record().with_older(&entries)
        } else {
            protocol.record().with_newer(&entries)
        };

        let old = protocol.known.lock().row.clone();
        let new = Row::plain(old.key.clone(), old.version.next(), Some(data));
        let replacement = Replacement::new(old, new.clone(), None);
        let lease = self.leases.lease_number()?;
        let is_written = replacement.apply(self.leases.backend(), lease).await?;
        if is_written {
            protocol.set_row(new);
        }
        Ok(is_written)
    }

    fn protocol(&self, name: &str) -> Arc<Protocol> {
        let mut protocols = self.protocols.lock();
        if let Some(protocol) = protocols.get(name) {
            return Arc::clone(protocol);
        }
        let protocol = Arc::new(Protocol::new(Key::shapes(name)));
        protocols.insert(name.into(), Arc::clone(&protocol));
        protocol
    }
}

impl Protocol {
    fn new(key: Key) -> Self {
        Self {
            known: Mutex::new(Known {
                row: Row::deleted(key.clone(), Version::NONE),
                record: Arc::default(),
                started: Vec::new(),
                last_sent_read: 0,
                last_answered_read: 0,
            }),
            turn: tokio::sync::Mutex::new(()),
            key,
        }
    }

    fn set_row(&self, row: Row) {
        let mut known = self.known.lock();
        if known.row.data != row.data {
            known.record = Arc::new(ShapeRecord::of(&row));
        }
        known.row = row;
    }

    fn add_started(&self, own: OwnType) {
        let started = &mut self.known.lock().started;
        if started.iter().all(|other| other.name != own.name) {
            started.push(own);
        }
    }

    /// Returns what must be appended for the started types, and for one that is `starting`.
    fn unrecorded(&self, node: &LocalNode, starting: Option<&OwnType>) -> Vec<Entry> {
        let known = self.known.lock();
        let types = known.started.iter().chain(starting);
        let mut entries = known
            .record
            .missing(types.clone().flat_map(|own| &own.entries));
        let recorded = Vec::from_iter(known.record.part(arguments::PART).map(|entry| &entry[..]));
        let release_entry = |value: Vec<u8>| Entry::new(arguments::PART, value);
        for own in types {
            let entry = new_release(own.parameters, &recorded).map(release_entry);
            let entry = entry.filter(|entry| !entries.contains(entry));
            entries.extend(entry);
        }

        if let Some(own) = starting
            && !is_previous(node)
        {
            let siblings = Vec::from_iter(known.started.iter().map(|own| &*own.shapes));
            if known.record.must_repeat(&own.shapes, &siblings) {
                entries.push(Entry::shape(&own.shapes));
            }
            let siblings = Vec::from_iter(known.started.iter().map(|own| own.parameters.release));
            entries
                .extend(repeated_release(own.parameters, &siblings, &recorded).map(release_entry));
        }
        entries
    }

    fn record(&self) -> Arc<ShapeRecord> {
        Arc::clone(&self.known.lock().record)
    }
}

fn is_previous(node: &LocalNode) -> bool {
    node.extension::<PreviousRelease>().is_some()
}
