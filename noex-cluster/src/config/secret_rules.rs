//! Pure: `SecretRules`, the rules for a node's secrets.

use noex_core::NodeId;

use super::valid_config::is_loopback;
use super::{ConfigError, Seed};
use crate::secret::{COMMENT, Concern, Keyring, Secret, SecretFile, is_weak};

/// The minimum size of a secret, in bytes, if other machines can reach the node.
const ROUTABLE_SIZE_MIN: usize = 16;

/// The maximum number of secrets besides the current one. The node tries all of them for each
/// incoming connection.
const PREVIOUS_MAX: usize = 7;

/// The likely cause if a file has a short further line, or too many lines.
const WRAPPED: &str =
    "each line is a secret of its own, so a long secret, such as base64, must not be wrapped";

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
    /// Whether only this machine can reach the node's port.
    pub(crate) const fn listens_on_loopback(&self) -> bool {
        self.routable.is_none()
    }

    /// Parses the id of a node from a store. Returns `None` if it is not a valid seed, or if this
    /// node would trust another machine without a secret.
    pub(crate) fn node_to_dial(&self, id: &str, has_secret: bool) -> Option<NodeId> {
        let Seed { name, host, port } = id.parse().ok()?;
        if has_secret || self.insecure || is_loopback(&host) {
            NodeId::new(&name?, &host, port).ok()
        } else {
            None
        }
    }

    /// Trims and checks the secrets, and derives the keys from them.
    pub(crate) fn keyring(
        &self,
        current: Option<&Secret>,
        previous: &[Secret],
    ) -> Result<Keyring, ConfigError> {
        let current = current.map(Secret::cleaned);
        let previous = Vec::from_iter(previous.iter().map(Secret::cleaned));
        match (&current, &self.routable) {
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
        for secret in &previous {
            self.check("previous_secret", secret)?;
        }

        let mut keys = Keyring::new(&self.cluster_name, current.as_ref(), &previous);
        for (index, secret) in current.iter().chain(&previous).enumerate() {
            if secret.expose().contains(['\r', '\n']) {
                keys.concerns.push((index, Concern::SeveralLines));
            }
            if self.routable.is_some() && is_weak(secret) {
                keys.concerns.push((index, Concern::Weak));
            }
        }
        Ok(keys)
    }

    /// Like [`keyring`](Self::keyring), but an error names the file and the line.
    pub(crate) fn keyring_of_file(&self, file: &SecretFile) -> Result<Keyring, ConfigError> {
        let mut secrets = Vec::new();
        for (index, line) in file.lines().iter().enumerate() {
            let problem = match self.flaw(&line.secret) {
                Some(Flaw::Empty) => "has only quotes".to_owned(),
                Some(Flaw::Comment) => format!("{COMMENT}; begin a comment with `#`"),
                Some(Flaw::Short { listen }) => {
                    let short = format!("has fewer than 16 bytes, too few to listen on `{listen}`");
                    if index == 0 {
                        short
                    } else {
                        format!("{short}; {WRAPPED}")
                    }
                }
                None if index > PREVIOUS_MAX => {
                    format!("a file can have at most 8 secrets; {WRAPPED}")
                }
                None => {
                    secrets.push(line.secret.clone());
                    continue;
                }
            };
            return Err(file.error_at(line, problem).into());
        }
        self.keyring(secrets.first(), &secrets[1..])
    }

    fn check(&self, field: &'static str, secret: &Secret) -> Result<(), ConfigError> {
        match self.flaw(secret) {
            Some(Flaw::Empty) => Err(ConfigError::EmptySecret(field)),
            Some(Flaw::Comment) => Err(ConfigError::CommentAsSecret(field)),
            Some(Flaw::Short { listen }) => Err(ConfigError::ShortSecret { field, listen }),
            None => Ok(()),
        }
    }

    fn flaw(&self, secret: &Secret) -> Option<Flaw> {
        match &self.routable {
            _ if secret.expose().is_empty() => Some(Flaw::Empty),
            _ if secret.is_comment() => Some(Flaw::Comment),
            Some(listen) if secret.expose().len() < ROUTABLE_SIZE_MIN => {
                let listen = listen.clone();
                Some(Flaw::Short { listen })
            }
            Some(_) | None => None,
        }
    }
}

/// A reason to refuse a secret.
enum Flaw {
    Empty,
    Comment,
    Short { listen: String },
}
