//! Pure: `SecretRules`, the rules for a node's secrets.

use super::ConfigError;
use crate::secret::{Keyring, Secret};

/// The minimum size of a secret, in bytes, if other machines can reach the node.
const ROUTABLE_SIZE_MIN: usize = 16;

/// The maximum number of secrets besides the current one. The node tries all of them for each
/// incoming connection.
const PREVIOUS_MAX: usize = 7;

/// The rules for a node's secrets, which apply at its start and whenever the secrets are replaced.
#[derive(Debug, Clone)]
pub(crate) struct SecretRules {
    /// The listen address if other machines can reach it, or `None` if it is a loopback address.
    pub(super) routable: Option<String>,
    /// Whether other machines may reach the node without a secret.
    pub(super) insecure: bool,
    /// The cluster's name, which is an input to the key derivation.
    pub(super) cluster_name: String,
}

impl SecretRules {
    /// Checks the secrets, and derives the keys from them.
    pub(crate) fn keyring(
        &self,
        current: Option<&Secret>,
        previous: &[Secret],
    ) -> Result<Keyring, ConfigError> {
        match (current, &self.routable) {
            (Some(current), _) => self.check("secret", current)?,
            (None, _) if !previous.is_empty() => return Err(ConfigError::PreviousWithoutCurrent),
            (None, Some(listen)) if !self.insecure => {
                return Err(ConfigError::NoSecret(listen.clone()));
            }
            (None, _) => {}
        }
        if previous.len() > PREVIOUS_MAX {
            return Err(ConfigError::TooManySecrets(previous.len()));
        }
        for secret in previous {
            self.check("previous_secret", secret)?;
        }
        Ok(Keyring::new(&self.cluster_name, current, previous))
    }

    fn check(&self, field: &'static str, secret: &Secret) -> Result<(), ConfigError> {
        match &self.routable {
            _ if secret.expose().is_empty() => Err(ConfigError::EmptySecret(field)),
            Some(listen) if secret.expose().len() < ROUTABLE_SIZE_MIN => {
                let listen = listen.clone();
                Err(ConfigError::ShortSecret { field, listen })
            }
            Some(_) | None => Ok(()),
        }
    }
}
