//! `SecretWatch`: reads the secret file regularly, and applies its changes.
//!
//! The file of secrets is polled, because secrets in containers are usually replaced by swapping a
//! symbolic link, without a notification. Sessions stay open when the secret changes. Closing them
//! would break calls, links and monitors of members that have done nothing wrong.

use std::path::{Path, PathBuf};
use std::sync::Weak;
use std::time::Duration;

use noex_core::process::catch;
use noex_core::report;
use noex_core::task::unblock;
use tokio::time::sleep;

use super::identity::Identity;
use crate::config::{ConfigError, SecretRules};
use crate::secret::{KeyMark, Keyring, SecretFile};

/// How often the file is read. Polling also works on volumes without change notifications.
const INTERVAL: Duration = Duration::from_secs(2);

/// Reads the secret file regularly, and applies its changes.
#[derive(Debug, Clone)]
pub(crate) struct SecretWatch {
    path: PathBuf,
    rules: SecretRules,
    identity: Weak<Identity>,
    /// The fingerprints of the keys that were last derived from the file, to detect changes.
    known: Vec<KeyMark>,
    /// The last error, if the file can't be used now. Each error is logged once.
    last_error: Option<String>,
}

impl SecretWatch {
    /// Creates a watcher for the file at `path`. `keys` are the keys derived from its current
    /// content.
    pub(crate) fn new(
        path: PathBuf,
        rules: SecretRules,
        keys: &Keyring,
        identity: Weak<Identity>,
    ) -> Self {
        Self {
            path,
            rules,
            identity,
            known: keys.marks(),
            last_error: None,
        }
    }

    /// Watches for as long as the node is in its cluster.
    pub(crate) async fn run(mut self) {
        loop {
            sleep(INTERVAL).await;
            let path = self.path.clone();
            let rules = self.rules.clone();
            // Reading a file can block, so do it on a blocking thread.
            let read = unblock(move || catch(|| read(&path, &rules))).await;
            let Some(identity) = self.identity.upgrade() else {
                return;
            };
            match read {
                Ok(Ok(keys)) => self.apply(&identity, keys),
                Ok(Err(error)) => self.log_error(&identity, error.to_string()),
                Err(error) => self.log_error(&identity, error.to_string()),
            }
        }
    }

    fn apply(&mut self, identity: &Identity, keys: Keyring) {
        self.last_error = None;
        let marks = keys.marks();
        if marks != self.known {
            self.known = marks;
            identity.replace_keys(keys);
        }
    }

    fn log_error(&mut self, identity: &Identity, last_error: String) {
        if self.last_error.as_ref() == Some(&last_error) {
            return;
        }
        report!(
            warn, EventKind::SecretNotLoaded, node = %identity.node,
            error = last_error,
            "secret file can't be used: keeping the secrets that are already in use"
        );
        self.last_error = Some(last_error);
    }
}

fn read(path: &Path, rules: &SecretRules) -> Result<Keyring, ConfigError> {
    rules.keyring_of_file(&SecretFile::read(path)?)
}
