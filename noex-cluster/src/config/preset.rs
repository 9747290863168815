//! Pure: `Preset` and `Jitter`, settings that are chosen by name.

use std::time::Duration;

/// A predefined heartbeat interval and miss threshold for a common type of network.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Preset {
    /// For a single local network. Heartbeats are sent every 3 s, and a node is declared down after
    /// 3 intervals without a heartbeat.
    Lan,
    /// For a Kubernetes cluster. Heartbeats are sent every 5 s, and a node is declared down after 3
    /// intervals without a heartbeat.
    Kubernetes,
    /// For a cluster that spans regions. Heartbeats are sent every 15 s, and a node is declared
    /// down after 4 intervals without a heartbeat.
    MultiRegion,
    /// For a lossy network. Heartbeats are sent every 10 s, and a node is declared down after 5
    /// intervals without a heartbeat.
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

    /// Returns how many heartbeat intervals can pass without a heartbeat before a node is declared
    /// down.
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

/// The jitter that is applied to reconnect delays.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Jitter {
    /// Each delay is a random fraction of the computed backoff delay. This prevents nodes that have
    /// lost their connection to the same peer from all reconnecting at the same time.
    Full,
    /// Delays are not randomized. With the default settings, they are 1 s, 2 s, 4 s, and so on.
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
