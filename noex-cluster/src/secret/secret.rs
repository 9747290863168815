//! `Secret`: the shared secret of a cluster.

use std::path::{Path, PathBuf};
use std::{fmt, io};

use noex_core::setting::{is_blank, is_quote};
use rand::TryRng;
use rand::rngs::SysRng;
use thiserror::Error;
use zeroize::Zeroizing;

use super::SecretFile;

/// The advice at the end of an error about a secret.
pub(crate) const GENERATE: &str = "generate a secret with `openssl rand -hex 32`";

/// The problem of a secret for which [`Secret::is_comment`] is true.
pub(crate) const COMMENT: &str = "looks like a comment or a header, which others can know";

/// The beginnings of comments in common formats. The header of a PEM file begins with `--`.
const COMMENT_MARKS: [&str; 6] = ["#", "//", "/*", ";", "--", "<!--"];

/// The shared secret that the nodes of a cluster use to authenticate each other.
///
/// <span class="stab portability">Requires the `cluster` feature (on by default)</span>
///
/// The secret is hidden in `Debug` output, and its memory is cleared on drop.
///
/// A node ignores whitespace, quotes and a byte order mark around the secret.
///
/// # Examples
/// ```
/// use noex::cluster::{ClusterConfig, Secret};
///
/// let secret = Secret::generate();
/// assert_eq!(format!("{secret:?}"), "Secret(***)");
/// assert_eq!(secret.expose().len(), 64);
/// let config = ClusterConfig::new("a").secret(secret);
/// assert!(config.validate().is_ok());
///
/// // All nodes need the same secret, so a program usually reads it at startup.
/// fn shared_secret() -> Result<Secret, noex::cluster::SecretError> {
///     Secret::from_env("SHOP_SECRET").or_else(|_| Secret::from_file("/run/secrets/shop"))
/// }
/// ```
#[derive(Clone)]
pub struct Secret(Zeroizing<String>);

impl Secret {
    /// Creates a secret from a string.
    #[must_use]
    pub fn new(secret: impl Into<String>) -> Self {
        Self(Zeroizing::new(secret.into()))
    }

    /// Reads the secret from an environment variable.
    ///
    /// # Errors
    /// Returns [`SecretError`] if the variable is not set or is not valid UTF-8.
    pub fn from_env(variable: &str) -> Result<Self, SecretError> {
        match std::env::var(variable) {
            Ok(secret) => Ok(Self::new(secret)),
            Err(std::env::VarError::NotPresent) => {
                Err(SecretError::NoVariable(variable.to_owned()))
            }
            Err(std::env::VarError::NotUnicode(_)) => {
                Err(SecretError::VariableNotText(variable.to_owned()))
            }
        }
    }

    /// Reads the current secret from a file: its first line that is neither blank nor a comment.
    /// A comment begins with `#`.
    ///
    /// The file is read only once. To pick up later changes to the file, use
    /// [`ClusterConfig::secret_file`](crate::ClusterConfig::secret_file).
    ///
    /// # Errors
    /// Returns [`SecretError`] if the file can't be read, or contains no secret.
    pub fn from_file(path: impl AsRef<Path>) -> Result<Self, SecretError> {
        let file = SecretFile::read(path.as_ref())?;
        let current = &file.lines()[0];
        if current.secret.is_comment() {
            return Err(file.error_at(current, COMMENT.to_owned()));
        }
        Ok(current.secret.clone())
    }

    /// Generates a secret from 32 random bytes, encoded as hexadecimal.
    ///
    /// # Panics
    /// Panics if the operating system's random number generator fails.
    #[must_use]
    pub fn generate() -> Self {
        let mut bytes = Zeroizing::new([0; 32]);
        SysRng
            .try_fill_bytes(&mut *bytes)
            .expect("the operating system provides random numbers");
        let digit = |half: u8| char::from_digit(u32::from(half), 16).expect("a half byte is < 16");
        let mut text = String::with_capacity(64);
        text.extend(
            bytes
                .iter()
                .flat_map(|byte| [digit(byte >> 4), digit(byte & 15)]),
        );
        Self::new(text)
    }

    /// Returns the secret as plain text, for example to pass it to another node.
    #[must_use]
    pub fn expose(&self) -> &str {
        &self.0
    }

    /// Returns the secret without the blanks and quotes around it. The quotes need not be a pair,
    /// because a pair may enclose a whole list.
    pub(crate) fn cleaned(&self) -> Self {
        let mut cleaned = Self::new(
            self.0
                .trim_matches(|symbol| is_blank(symbol) || is_quote(symbol)),
        );
        // UTF-16 without a byte order mark is read as UTF-8 with zeros between the characters.
        cleaned.0.retain(|symbol| symbol != '\0');
        cleaned
    }

    /// Returns `true` if the text consists of comments, or is the header of a section. A generated
    /// secret can begin like a comment, but has no spaces.
    pub(crate) fn is_comment(&self) -> bool {
        let is_marked = |line: &str| {
            let line = line.trim_start();
            line.is_empty() || COMMENT_MARKS.iter().any(|mark| line.starts_with(mark))
        };
        let is_in_name = |symbol: char| symbol.is_alphanumeric() || "-_. ".contains(symbol);
        let name = self
            .0
            .strip_prefix('[')
            .and_then(|rest| rest.strip_suffix(']'));
        let is_section = name.is_some_and(|name| name.chars().all(is_in_name));
        is_section || (self.0.contains([' ', '\t']) && self.0.lines().all(is_marked))
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(***)")
    }
}

/// An error returned when a secret can't be read. The error never contains any part of the secret.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum SecretError {
    /// The environment variable is not set.
    #[error("variable {0} is not set")]
    NoVariable(String),
    /// The environment variable is not valid UTF-8.
    #[error("variable {0} is not valid UTF-8")]
    VariableNotText(String),
    /// The file can't be read.
    #[error("file {} can't be read: {source}", path.display())]
    File {
        /// The path of the file.
        path: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// The file is neither UTF-8 nor UTF-16, or is larger than 4 KiB.
    #[error("file {} is not UTF-8 text of at most 4 KiB; {GENERATE}", .0.display())]
    FileNotText(PathBuf),
    /// The file contains only blank lines and comments.
    #[error(
        "file {} is empty, or has only lines that begin with `#`; {GENERATE}",
        .0.display()
    )]
    FileEmpty(PathBuf),
    /// A line of the file can't be used as a secret.
    #[error("file {}, line {line}: {problem}; {GENERATE}", path.display())]
    #[non_exhaustive]
    FileLine {
        /// The path of the file.
        path: PathBuf,
        /// The number of the line, counted from 1.
        line: usize,
        /// What is wrong with the line.
        problem: String,
    },
}

noex_core::exit_reason_from!(SecretError);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn generated_secrets_are_32_bytes_and_differ() {
        let one = Secret::generate();
        let other = Secret::generate();
        assert!(one.expose().len() == 64 && one.expose().bytes().all(|b| b.is_ascii_hexdigit()));
        assert_ne!(one.expose(), other.expose());
    }

    #[test]
    fn a_variable_that_is_not_set_is_named() {
        let unset = Secret::from_env("NOEX_NO_SUCH_VARIABLE").unwrap_err();
        assert_eq!(
            unset.to_string(),
            "variable NOEX_NO_SUCH_VARIABLE is not set"
        );
    }
}
