//! `Keyring`: the keys that are derived from the cluster's secrets.

use std::fmt;
use std::iter;

use noex_core::NodeId;
use zeroize::{Zeroize, Zeroizing};

use super::{Concern, Secret};

/// The context string for key derivation. It is part of the protocol: changing it changes all keys.
const LINK_CONTEXT: &str = "noex 2026-11-22 v1 link psk";
/// The context string for clusters without a secret. It differs from [`LINK_CONTEXT`], so that a
/// key derived from a secret never equals the publicly known key of such a cluster.
const PUBLIC_CONTEXT: &str = "noex 2026-11-22 v1 public link psk";
/// The text that is hashed with a key to compute its fingerprint, the `KeyMark`.
const MARKED: &[u8] = b"mark";

/// The pre-shared key of a cluster. Both ends of a connection prove that they know it.
#[derive(Clone)]
pub(crate) struct LinkKey(Zeroizing<[u8; 32]>);

impl LinkKey {
    /// The key of the cluster with this name and secret.
    pub(crate) fn new(cluster_name: &str, secret: &Secret) -> Self {
        Self::derive(
            LINK_CONTEXT,
            &[cluster_name.as_bytes(), secret.expose().as_bytes()],
        )
    }

    /// The key of a cluster without a secret. Any program can compute it from the cluster's name.
    pub(crate) fn public(cluster_name: &str) -> Self {
        Self::derive(PUBLIC_CONTEXT, &[cluster_name.as_bytes()])
    }

    /// Returns a fingerprint that identifies the key without revealing it.
    pub(crate) fn mark(&self) -> KeyMark {
        KeyMark(*blake3::keyed_hash(&self.0, MARKED).as_bytes())
    }

    pub(crate) fn bytes(&self) -> &[u8; 32] {
        &self.0
    }

    /// Derives a key from `parts`. Each part is hashed with its length, so that different lists of
    /// parts give different keys.
    fn derive(context: &str, parts: &[&[u8]]) -> Self {
        let mut hasher = blake3::Hasher::new_derive_key(context);
        for part in parts {
            let length = u64::try_from(part.len()).expect("lengths fit 64 bits");
            hasher.update(&length.to_be_bytes()).update(part);
        }
        let mut hash = hasher.finalize();
        let key = Self(Zeroizing::new(*hash.as_bytes()));
        hasher.zeroize();
        hash.zeroize();
        key
    }
}

impl fmt::Debug for LinkKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("LinkKey(***)")
    }
}

/// The fingerprint of a key. The key can't be derived from it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct KeyMark([u8; 32]);

/// The keys that a node uses for its own dials, and accepts from others.
#[derive(Debug, Clone)]
pub(crate) struct Keyring {
    /// The key that dials try first.
    pub(crate) current: LinkKey,
    /// Older keys that are still accepted.
    pub(crate) previous: Vec<LinkKey>,
    /// The reasons to warn, with the index of the secret.
    pub(crate) concerns: Vec<(usize, Concern)>,
    /// Whether the keys are derived from a secret. Without one, the key is public.
    pub(crate) secure: bool,
}

impl Keyring {
    /// Derives the keys from the cluster's secrets. Without a secret, the publicly known key is
    /// used.
    pub(crate) fn new(cluster_name: &str, secret: Option<&Secret>, previous: &[Secret]) -> Self {
        Self {
            current: match secret {
                Some(secret) => LinkKey::new(cluster_name, secret),
                None => LinkKey::public(cluster_name),
            },
            previous: previous
                .iter()
                .map(|secret| LinkKey::new(cluster_name, secret))
                .collect(),
            concerns: Vec::new(),
            secure: secret.is_some(),
        }
    }

    /// The number of secrets from which the keys are derived.
    pub(crate) fn secret_count(&self) -> usize {
        if self.secure {
            1 + self.previous.len()
        } else {
            0
        }
    }

    /// Logs a warning for each concern.
    pub(crate) fn log_concerns(&self, node: &NodeId) {
        for (index, concern) in &self.concerns {
            concern.log(node, *index);
        }
    }

    /// The fingerprints of all keys.
    pub(crate) fn marks(&self) -> Vec<KeyMark> {
        self.iter().map(LinkKey::mark).collect()
    }

    /// All keys, the current one first.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &LinkKey> {
        iter::once(&self.current).chain(&self.previous)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn contract_c13_keys_are_not_printed() {
        let secret = Secret::new("hunter2");
        let keys = Keyring::new("noex", Some(&secret), std::slice::from_ref(&secret));
        assert_eq!(format!("{secret:?}"), "Secret(***)");
        assert_eq!(
            format!("{keys:?}"),
            "Keyring { current: LinkKey(***), previous: [LinkKey(***)], concerns: [], \
             secure: true }"
        );
    }

    #[test]
    fn a_key_depends_on_where_the_name_ends_and_the_secret_starts() {
        let key = |name: &str, secret: &str| *LinkKey::new(name, &Secret::new(secret)).bytes();
        assert_eq!(key("ab", "c"), key("ab", "c"));
        assert_ne!(key("ab", "c"), key("a", "bc"));
        assert_ne!(key("ab", ""), *LinkKey::public("ab").bytes());
        assert_ne!(LinkKey::public("a").bytes(), LinkKey::public("b").bytes());
    }

    #[test]
    fn without_a_secret_the_keyring_is_not_secure() {
        let keys = Keyring::new("noex", None, &[]);
        assert!(!keys.secure);
        assert_eq!((keys.iter().count(), keys.secret_count()), (1, 0));
    }
}
