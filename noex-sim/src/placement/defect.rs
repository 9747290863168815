//! `Defect`: a deliberate mistake in the simulated nodes.

/// A deliberate mistake in the simulated nodes. Tests check that the invariants detect it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Defect {
    /// No defect.
    #[default]
    None,
    /// Nodes never lower their rank, which decides conflicts between claims, even if they have lost
    /// most of the cluster.
    NoRank,
    /// A new host claims items at once, before it has learned the claims of other hosts.
    NoInitialSync,
    /// A host does not notice that it has lost an item.
    IgnoredLoss,
    /// A host does not notice that a server has ended.
    IgnoredEnd,
}
