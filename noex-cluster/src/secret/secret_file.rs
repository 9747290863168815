//! `SecretFile`: a file with one secret on each line, the current one first.

use std::fmt;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use noex_core::setting::is_blank;
use zeroize::Zeroizing;

use super::{Secret, SecretError};
use crate::config::text_file::decode;

/// The maximum size of a secret file, in bytes. A longer file is probably the wrong file.
const FILE_SIZE_MAX: u16 = 4096;

/// The secrets in a file: one on each line, the current one first, then older ones. Blank lines and
/// lines that begin with `#` are ignored.
#[derive(Clone)]
pub(crate) struct SecretFile {
    path: PathBuf,
    lines: Vec<Line>,
}

/// A line that has a secret.
#[derive(Clone)]
pub(crate) struct Line {
    /// Counted from 1, including the lines that are ignored.
    number: usize,
    pub(crate) secret: Secret,
}

impl SecretFile {
    /// Reads the file.
    pub(crate) fn read(path: &Path) -> Result<Self, SecretError> {
        let bytes = read_bytes(path)?;
        if bytes.len() > usize::from(FILE_SIZE_MAX) {
            return Err(SecretError::FileNotText(path.to_owned()));
        }
        let text = decode(&bytes).ok_or_else(|| SecretError::FileNotText(path.to_owned()))?;

        let mut lines = Vec::new();
        for (number, line) in (1..).zip(text.lines()) {
            let line = line.trim_matches(is_blank);
            if !line.is_empty() && !line.starts_with('#') {
                let secret = Secret::new(line).cleaned();
                lines.push(Line { number, secret });
            }
        }
        let path = path.to_owned();
        if lines.is_empty() {
            return Err(SecretError::FileEmpty(path));
        }
        Ok(Self { path, lines })
    }

    /// The path of the file. The secrets are dropped.
    pub(crate) fn into_path(self) -> PathBuf {
        self.path
    }

    /// The lines with secrets. There is at least one.
    pub(crate) fn lines(&self) -> &[Line] {
        &self.lines
    }

    /// Returns an error that names this file and `line`.
    pub(crate) fn error_at(&self, line: &Line, problem: String) -> SecretError {
        SecretError::FileLine {
            path: self.path.clone(),
            line: line.number,
            problem,
        }
    }
}

impl fmt::Debug for SecretFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("SecretFile").field(&self.path).finish()
    }
}

fn read_bytes(path: &Path) -> Result<Zeroizing<Vec<u8>>, SecretError> {
    let failed = |source| SecretError::File {
        path: path.to_owned(),
        source,
    };
    // Accept only regular files: reading a pipe can block, and a pipe can't be read again later.
    if !std::fs::metadata(path).map_err(failed)?.is_file() {
        return Err(failed(io::Error::other("not a regular file")));
    }
    // Allocate the full size up front, because reallocating would leave copies of the secret in
    // memory.
    let mut bytes = Zeroizing::new(Vec::with_capacity(2 * usize::from(FILE_SIZE_MAX)));
    let file = File::open(path).map_err(failed)?;
    file.take(u64::from(FILE_SIZE_MAX) + 1)
        .read_to_end(&mut bytes)
        .map_err(failed)?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(content: impl AsRef<[u8]>) -> tempfile::NamedTempFile {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), content).unwrap();
        file
    }

    #[test]
    fn contract_c13_a_file_holds_the_current_secret_and_older_ones_line_by_line() {
        for (content, current, previous) in [
            ("a", "a", &[][..]),
            ("a\n", "a", &[]),
            ("a\r\n", "a", &[]),
            ("\na\n\n", "a", &[]),
            (" \na\r\n  \r\n", "a", &[]),
            ("new\nold\nolder", "new", &["old", "older"]),
            (" a b \n", "a b", &[]),
            ("# one\nnew\n \t#two\nold\n#", "new", &["old"]),
            ("a#b # c", "a#b # c", &[]),
            ("\"#a\"", "#a", &[]),
        ] {
            let file = write(content);
            let read = SecretFile::read(file.path()).unwrap();
            let secrets = Vec::from_iter(read.lines().iter().map(|line| line.secret.expose()));
            assert_eq!(secrets[0], current);
            assert_eq!(secrets[1..], *previous);
            assert_eq!(Secret::from_file(file.path()).unwrap().expose(), current);
        }
    }

    #[test]
    fn an_error_names_the_secret_file_but_not_its_content() {
        let missing = SecretFile::read(Path::new("/no/such/file")).unwrap_err();
        let missing = missing.to_string();
        assert!(
            missing.starts_with("file /no/such/file can't be read"),
            "{missing}"
        );
        let folder = SecretFile::read(Path::new("/")).unwrap_err().to_string();
        assert!(folder.ends_with("not a regular file"), "{folder}");
        for content in [b"x".repeat(4097), vec![0xff]] {
            let refused = SecretFile::read(write(content).path());
            assert!(matches!(refused, Err(SecretError::FileNotText(_))));
        }
        for content in ["", "\n\r\n", "# Managed by Ansible\n", "\u{feff} #a\r\n"] {
            let refused = SecretFile::read(write(content).path());
            assert!(matches!(refused, Err(SecretError::FileEmpty(_))));
        }
    }

    #[test]
    fn contract_c13_a_file_of_secrets_prints_its_path_only() {
        let file = write("hunter2");
        let printed = format!("{:?}", SecretFile::read(file.path()).unwrap());
        assert!(printed.starts_with("SecretFile(\"/") && !printed.contains("hunter2"));
    }
}
