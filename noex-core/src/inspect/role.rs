//! Pure: `Role`, which tells the servers of noex from those of a program.

/// What a server is for. Only the servers of the program count as its work and its failures, and a
/// stopping node waits differently for those that stop other servers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Role {
    /// A server or another process of the program.
    Program,
    /// A server of noex that has no children, such as the registry.
    Service,
    /// A server of noex that waits for its children when it stops, each with its own limit.
    Supervisor,
    /// The supervisor that stops the topmost one, within the time that the node allows.
    Application,
    /// A server of noex that places entities or distributed children. It limits their stops itself.
    Host,
}

impl Role {
    /// Returns `true` for a server of noex itself.
    #[must_use]
    pub const fn is_internal(self) -> bool {
        !matches!(self, Self::Program)
    }

    pub(crate) const fn stops_children(self) -> bool {
        match self {
            Self::Supervisor | Self::Application | Self::Host => true,
            Self::Program | Self::Service => false,
        }
    }
}
