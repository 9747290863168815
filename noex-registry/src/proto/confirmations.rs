//! Pure: `Confirmations`, the requests that other nodes have not confirmed yet.

use std::collections::BTreeSet;

use noex_core::Creation;

/// Pending requests that ask other nodes to confirm that they know the current entries of this
/// node.
#[derive(Debug, Default)]
pub(crate) struct Confirmations(Vec<Confirmation>);

#[derive(Debug)]
struct Confirmation {
    request: u64,
    /// The version of the entries that the other nodes have to know. `None` until they are asked.
    version: Option<u64>,
    missing: BTreeSet<Creation>,
}

impl Confirmations {
    /// Adds a request. The nodes are asked when the changes are sent.
    pub(super) fn add(&mut self, request: u64, missing: BTreeSet<Creation>) {
        self.0.push(Confirmation {
            request,
            version: None,
            missing,
        });
    }

    /// Records that the nodes [to ask](Self::to_ask) were asked about this version.
    pub(super) fn set_asked(&mut self, version: u64) {
        for confirmation in &mut self.0 {
            confirmation.version.get_or_insert(version);
        }
    }

    /// Stops waiting for a node.
    pub(super) fn forget(&mut self, node: Creation) {
        for confirmation in &mut self.0 {
            confirmation.missing.remove(&node);
        }
    }

    /// Records that the node `of` knows this node's entries up to `version`.
    pub(super) fn confirm(&mut self, of: Creation, version: u64) {
        for confirmation in &mut self.0 {
            if confirmation.version.is_some_and(|asked| version >= asked) {
                confirmation.missing.remove(&of);
            }
        }
    }

    /// Removes the requests that all nodes have confirmed, and returns their numbers.
    pub(super) fn take_complete(&mut self) -> impl Iterator<Item = u64> {
        self.0
            .extract_if(.., |pending| pending.missing.is_empty())
            .map(|confirmation| confirmation.request)
    }

    /// Returns the nodes of the requests that were not sent yet.
    pub(super) fn to_ask(&self) -> BTreeSet<Creation> {
        self.0
            .iter()
            .filter(|pending| pending.version.is_none())
            .flat_map(|pending| &pending.missing)
            .copied()
            .collect()
    }
}
