//! `Defect`: a deliberate mistake in the simulated nodes.

/// A deliberate mistake in the simulated nodes. Tests check that the invariants detect it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Defect {
    /// None.
    #[default]
    None,
    /// All nodes keep the highest rank, even if they have lost most of the cluster.
    NoRank,
    /// A new host claims items at once, before it knows the others.
    NoInitialSync,
    /// A host does not notice that it has lost an item.
    IgnoredLoss,
    /// A host does not notice that a server has ended.
    IgnoredEnd,
}
