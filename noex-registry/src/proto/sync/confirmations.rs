//! Pure: `Confirmations`, the requests that other nodes have not confirmed yet.

use std::mem;
use std::time::{Duration, Instant};

use noex_core::Creation;
use noex_core::sorted::{SortedMap, SortedSet};

/// How often a question is repeated. It or its answer can be lost with a session, and a node
/// ignores it until it considers the sender up.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Pending requests that ask other nodes to confirm that they know the current entries of this
/// node. A later request has a higher number, so an answer only visits those that it confirms.
#[derive(Debug, Default)]
pub(crate) struct Confirmations {
    /// The requests that were not sent yet, with their nodes.
    unasked: SortedMap<u64, SortedSet<Creation>>,
    /// For each node, the requests that it has not confirmed, with the version that it has to know.
    asked: SortedMap<Creation, SortedMap<u64, u64>>,
    /// For each of these requests, the number of its nodes.
    missing: SortedMap<u64, usize>,
    complete: Vec<u64>,
    /// The nodes that have let a request time out, and have not answered since.
    late: SortedSet<Creation>,
    /// The late nodes that get the next question, although no request waits for them.
    unawaited: SortedSet<Creation>,
    retry_at: Option<Instant>,
}

impl Confirmations {
    /// Adds a request. The nodes are asked when the changes are sent.
    pub(in crate::proto) fn add(&mut self, request: u64, nodes: SortedSet<Creation>) {
        self.unasked.insert(request, nodes);
    }

    /// Like [`add`](Self::add), but does not wait for late nodes. They are still asked, so that their
    /// answer shows when they are back.
    pub(in crate::proto) fn add_without_late(
        &mut self,
        request: u64,
        mut nodes: SortedSet<Creation>,
    ) {
        self.unawaited.extend(nodes.intersection(&self.late));
        nodes.retain(|node| !self.late.contains(node));
        self.add(request, nodes);
    }

    /// Records that the nodes which have not confirmed this request are late.
    pub(in crate::proto) fn set_overdue(&mut self, request: u64) {
        for (node, requests) in &self.asked {
            if requests.contains_key(&request) {
                self.late.insert(*node);
            }
        }
    }

    pub(in crate::proto) fn cancel(&mut self, request: u64) {
        self.unasked.remove(&request);
        self.missing.remove(&request);
        self.asked.retain(|_, requests| {
            requests.remove(&request);
            !requests.is_empty()
        });
    }

    /// Records that the nodes [to ask](Self::to_ask) were asked about this version.
    pub(super) fn set_asked(&mut self, version: u64) {
        self.unawaited.clear();
        for (request, nodes) in mem::take(&mut self.unasked) {
            self.set_missing(request, nodes.len());
            for node in nodes {
                self.asked.entry(node).or_default().insert(request, version);
            }
        }
    }

    /// Stops waiting for a node.
    pub(in crate::proto) fn forget(&mut self, node: Creation) {
        for nodes in self.unasked.values_mut() {
            nodes.remove(&node);
        }
        self.unawaited.remove(&node);
        self.confirm(node, u64::MAX);
    }

    /// Records that the node `of` knows this node's entries up to `version`.
    pub(in crate::proto) fn confirm(&mut self, of: Creation, version: u64) {
        self.late.remove(&of);
        let mut requests = self.asked.remove(&of).unwrap_or_default();
        while let Some(first) = requests.first_entry()
            && *first.get() <= version
        {
            let (request, _) = first.remove_entry();
            self.set_missing(request, self.missing[&request] - 1);
        }
        if !requests.is_empty() {
            self.asked.insert(of, requests);
        }
    }

    /// Removes the requests that all nodes have confirmed, and returns their numbers.
    pub(super) fn take_complete(&mut self) -> Vec<u64> {
        mem::take(&mut self.complete)
    }

    /// Returns the nodes to ask again now, each with the version, and sets the next deadline.
    pub(in crate::proto) fn take_due(&mut self, now: Instant) -> Vec<(Creation, u64)> {
        if self.asked.is_empty() {
            self.retry_at = None;
            return Vec::new();
        }
        if now < *self.retry_at.get_or_insert(now + RETRY_INTERVAL) {
            return Vec::new();
        }
        self.retry_at = Some(now + RETRY_INTERVAL);

        // A node only remembers the last question. If it always lags, it can answer just the oldest.
        let mut due = Vec::new();
        for (node, requests) in &self.asked {
            let mut questions = requests.values().map(|version| (*node, *version));
            due.extend(questions.next());
            due.extend(questions.next_back());
        }
        due
    }

    /// Returns the nodes of the requests that were not sent yet.
    pub(super) fn to_ask(&self) -> SortedSet<Creation> {
        let awaited = self.unasked.values().flatten();
        awaited.chain(&self.unawaited).copied().collect()
    }

    pub(super) fn has_unasked(&self) -> bool {
        !self.unasked.is_empty()
    }

    pub(super) fn has_unanswered(&self) -> bool {
        !self.asked.is_empty()
    }

    pub(in crate::proto) const fn deadline(&self) -> Option<Instant> {
        self.retry_at
    }

    fn set_missing(&mut self, request: u64, count: usize) {
        if count == 0 {
            self.missing.remove(&request);
            self.complete.push(request);
        } else {
            self.missing.insert(request, count);
        }
    }
}
