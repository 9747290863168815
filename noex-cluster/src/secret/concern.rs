//! `Concern`: a reason to warn about a secret that is accepted.

use noex_core::{NodeId, report};

/// A reason to warn about a secret that is accepted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Concern {
    /// It has several lines.
    SeveralLines,
    /// It can be guessed, and other machines can reach the node.
    Weak,
}

impl Concern {
    /// Logs the concern about the secret with this index. The current secret has index 0.
    pub(crate) fn log(self, node: &NodeId, index: usize) {
        let message = match self {
            Self::SeveralLines => {
                "cluster secret contains a line break: using all of it as one secret; separate a \
                 list by commas, and end the lines of a secret file with LF or CRLF"
            }
            Self::Weak => {
                "cluster secret is weak: one recorded handshake is enough to guess it offline; \
                 replace it with the output of `openssl rand -hex 32`"
            }
        };
        report!(warn, EventKind::UnsafeSetting, %node, position = index + 1, "{message}");
    }
}
