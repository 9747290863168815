//! Pure: `Preset` and `Jitter`, settings that are chosen by name.

use std::time::Duration;

/// A heartbeat interval and a miss threshold for a kind of network.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Preset {
    /// One local network. A heartbeat every 3 s. A node is down after 3 intervals without one.
    Lan,
    /// A Kubernetes cluster. A heartbeat every 5 s. A node is down after 3 intervals without one.
    Kubernetes,
    /// Several regions. A heartbeat every 15 s. A node is down after 4 intervals without one.
    MultiRegion,
    /// A network that loses packets. A heartbeat every 10 s. A node is down after 5 intervals
    /// without one.
    Unreliable,
}

impl Preset {
    /// The interval between heartbeats.
    #[must_use]
    pub const fn heartbeat_interval(self) -> Duration {
        match self {
            Self::Lan => Duration::from_secs(3),
            Self::Kubernetes => Duration::from_secs(5),
            Self::MultiRegion => Duration::from_secs(15),
            Self::Unreliable => Duration::from_secs(10),
        }
    }

    /// The number of intervals without a heartbeat after which a node is declared down.
    #[must_use]
    pub const fn miss_threshold(self) -> u32 {
        match self {
            Self::Lan | Self::Kubernetes => 3,
            Self::MultiRegion => 4,
            Self::Unreliable => 5,
        }
    }

    /// The preset with this name: `lan`, `kubernetes`, `multi-region` or `unreliable`.
    pub(super) fn from_name(name: &str) -> Option<Self> {
        match name.replace(['-', '_', ' '], "").as_str() {
            "lan" => Some(Self::Lan),
            "kubernetes" | "k8s" => Some(Self::Kubernetes),
            "multiregion" => Some(Self::MultiRegion),
            "unreliable" => Some(Self::Unreliable),
            _ => None,
        }
    }
}

/// How much of a reconnect delay is random.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Jitter {
    /// Each delay is a random fraction of its full length, so that nodes that have lost the same
    /// peer don't all reconnect at the same time.
    Full,
    /// Each delay has its full length: 1 s, 2 s, 4 s…
    Off,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn contract_c22_presets_have_the_promised_numbers() {
        let numbers = |preset: Preset| (preset.heartbeat_interval(), preset.miss_threshold());
        assert_eq!(numbers(Preset::Lan), (Duration::from_secs(3), 3));
        assert_eq!(numbers(Preset::Kubernetes), (Duration::from_secs(5), 3));
        assert_eq!(numbers(Preset::MultiRegion), (Duration::from_secs(15), 4));
        assert_eq!(numbers(Preset::Unreliable), (Duration::from_secs(10), 5));
    }
}
