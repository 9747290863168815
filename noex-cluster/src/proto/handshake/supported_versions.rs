//! Pure: `SupportedVersions`, the protocol versions and features that a node supports.

use std::cmp::{max, min};

use super::error::HandshakeError;

/// The lowest and the highest version of the handshake that this code supports.
const HANDSHAKES: (u8, u8) = (1, 1);

/// The lowest and the highest version of the wire format that this code supports.
const WIRES: (u16, u16) = (1, 1);

/// The capabilities of the previous release. A peer that lacks one is refused.
pub(super) const REQUIRED: u64 = 0x1ff;

/// The capability bit that this release adds, so that the next one can require it.
const THIS_RELEASE: u64 = 0x200;

/// The protocol versions and features that a node supports. A range consists of its lowest and its
/// highest version.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct SupportedVersions {
    /// The versions of the handshake.
    pub(crate) handshakes: (u8, u8),
    /// The versions of the wire format.
    pub(crate) wires: (u16, u16),
    /// Further features, one bit each.
    pub(crate) capabilities: u64,
    /// Only set in upgrade tests: the node starts each connection with a frame of this kind, which
    /// the current version does not know.
    pub(crate) unknown_frame_kind: Option<u8>,
}

/// The behaviour of a node that is one version ahead, for tests of upgrades.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum NextVersion {
    /// The node also supports the current version, and only adds things that can be ignored.
    Compatible,
    /// The node also supports the current version, but sends an unknown frame that is not optional.
    Demanding,
    /// The node no longer supports the current version.
    Alone,
    /// The node supports the current handshake, but not the current wire format.
    AloneByWire,
    /// The node supports the current version, but announces no capabilities, so it is too old.
    WithoutCapabilities,
}

impl SupportedVersions {
    /// The versions and features that this build of noex supports.
    pub(crate) const CURRENT: Self = Self {
        handshakes: HANDSHAKES,
        wires: WIRES,
        capabilities: REQUIRED | THIS_RELEASE,
        unknown_frame_kind: None,
    };

    /// Returns the versions and features of a simulated next version, for upgrade tests.
    pub(crate) const fn next(next: NextVersion) -> Self {
        let (lowest_handshake, highest_handshake) = HANDSHAKES;
        let (lowest_wire, highest_wire) = WIRES;
        let next_handshake = highest_handshake + 1;
        let next_wire = highest_wire + 1;
        let compatible = Self {
            handshakes: (lowest_handshake, next_handshake),
            wires: (lowest_wire, next_wire),
            capabilities: u64::MAX,
            unknown_frame_kind: Some(u8::MAX),
        };

        match next {
            NextVersion::Compatible => compatible,
            NextVersion::Demanding => Self {
                unknown_frame_kind: Some(0x7f),
                ..compatible
            },
            NextVersion::Alone => Self {
                handshakes: (next_handshake, next_handshake),
                wires: (next_wire, next_wire),
                ..compatible
            },
            NextVersion::AloneByWire => Self {
                handshakes: HANDSHAKES,
                wires: (next_wire, next_wire),
                ..compatible
            },
            NextVersion::WithoutCapabilities => Self {
                capabilities: 0,
                ..Self::CURRENT
            },
        }
    }

    /// The highest version of the handshake that both nodes support.
    ///
    /// # Errors
    /// [`HandshakeError::UnsupportedVersion`] if there is none.
    pub(crate) fn common_handshake(ours: (u8, u8), theirs: (u8, u8)) -> Result<u8, HandshakeError> {
        highest_common(ours, theirs).ok_or(HandshakeError::UnsupportedVersion { ours, theirs })
    }

    /// The highest version of the wire format that both nodes support.
    ///
    /// # Errors
    /// [`HandshakeError::Incompatible`] if there is none.
    pub(super) fn common_wire(ours: (u16, u16), theirs: (u16, u16)) -> Result<u16, HandshakeError> {
        highest_common(ours, theirs).ok_or(HandshakeError::Incompatible { ours, theirs })
    }
}

fn highest_common<V: Ord + Copy>(ours: (V, V), theirs: (V, V)) -> Option<V> {
    let (our_lowest, our_highest) = ours;
    let (their_lowest, their_highest) = theirs;
    let lowest = max(our_lowest, their_lowest);
    let highest = min(our_highest, their_highest);
    if lowest <= highest {
        Some(highest)
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_highest_common_version_is_chosen() {
        assert_eq!(SupportedVersions::common_wire((1, 3), (2, 5)), Ok(3));
        assert_eq!(SupportedVersions::common_wire((1, 1), (1, 1)), Ok(1));
        assert_eq!(
            SupportedVersions::common_wire((1, 1), (2, 3)),
            Err(HandshakeError::Incompatible {
                ours: (1, 1),
                theirs: (2, 3)
            })
        );
        assert!(SupportedVersions::common_wire((2, 2), (9, 0)).is_err());
        assert_eq!(SupportedVersions::common_handshake((1, 2), (1, 1)), Ok(1));
        assert!(SupportedVersions::common_handshake((2, 2), (1, 1)).is_err());
    }

    #[test]
    fn the_next_version_speaks_this_one_too_unless_it_is_alone() {
        let SupportedVersions {
            handshakes, wires, ..
        } = SupportedVersions::CURRENT;
        for next in [NextVersion::Compatible, NextVersion::Demanding] {
            let next = SupportedVersions::next(next);
            assert_eq!(
                SupportedVersions::common_wire(wires, next.wires),
                Ok(wires.1)
            );
            let common = SupportedVersions::common_handshake(handshakes, next.handshakes);
            assert_eq!(common, Ok(handshakes.1));
        }
        for (next, does_handshake) in [
            (NextVersion::Alone, false),
            (NextVersion::AloneByWire, true),
        ] {
            let alone = SupportedVersions::next(next);
            assert!(SupportedVersions::common_wire(wires, alone.wires).is_err());
            let common = SupportedVersions::common_handshake(handshakes, alone.handshakes);
            assert_eq!(common.is_ok(), does_handshake);
        }
    }
}
