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
    /// The version of the entries that the other nodes have to know.
    version: u64,
    missing: BTreeSet<Creation>,
}

impl Confirmations {
    pub(super) fn add(&mut self, request: u64, missing: BTreeSet<Creation>, version: u64) {
        self.0.push(Confirmation {
            request,
            version,
            missing,
        });
    }

    /// Records that the node `of` knows this node's entries up to `version`.
    pub(super) fn confirm(&mut self, of: Creation, version: u64) {
        for confirmation in &mut self.0 {
            if version >= confirmation.version {
                confirmation.missing.remove(&of);
            }
        }
    }

    /// Removes the requests that all nodes have confirmed, and returns their numbers.
    pub(super) fn take_complete(&mut self) -> impl Iterator<Item = u64> {
        let complete = self.0.extract_if(.., |pending| pending.missing.is_empty());
        complete.map(|confirmation| confirmation.request)
    }
}
