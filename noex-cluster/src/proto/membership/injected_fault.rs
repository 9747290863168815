//! Pure: faults that the simulator's tests inject into the machine, to check that the simulator
//! detects them.

/// A fault to inject.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum InjectedFault {
    /// No fault.
    #[default]
    None,
    /// A suspected node does not refute the suspicion.
    SkipRefutation,
    /// A node refutes a suspicion without raising its incarnation.
    ReuseIncarnation,
    /// A single vote is enough to declare a member down.
    OneVote,
    /// A member that another node reports as down is considered down at once.
    MergeDowns,
    /// A node that was paused mistakes its own pause for silence of the others.
    IgnoreResume,
    /// Votes of other nodes are not forwarded.
    RelayNothing,
    /// No node searches for lost members.
    SkipSearch,
    /// The address of a seed is not dialled again while the node that answered there is up.
    SkipRedial,
}
