//! `PasswordFile`: `~/.pgpass`, or the file that `passfile` names.

use std::path::PathBuf;

use super::files;
use super::keywords::Keywords;

#[derive(Clone)]
pub(crate) struct PasswordFile(PathBuf);

impl PasswordFile {
    pub(crate) fn of(keywords: &Keywords) -> Option<Self> {
        let name = if cfg!(windows) {
            "pgpass.conf"
        } else {
            ".pgpass"
        };
        keywords
            .get("passfile")
            .map(PathBuf::from)
            .or_else(|| Some(files::home()?.join(name)))
            .map(Self)
    }

    /// Reads the file, and returns the password of the first line that matches `login`: the host,
    /// port, database and user. The error says why there is none.
    pub(crate) fn find(&self, login: &[String; 4]) -> Result<Vec<u8>, String> {
        let path = &self.0;
        // Unlike libpq, this accepts a Secret of Kubernetes, which belongs to root and the pod's group.
        let text = files::check_private(path, 0o040)
            .and_then(|()| files::read(path))
            .map_err(|error| format!("password file {path:?}: {error}"))?;
        let mut lines = text.split(|byte| *byte == b'\n');
        match lines.find_map(|line| password_in(line, login)) {
            Some(password) if !password.is_empty() => Ok(password),
            Some(_) | None => Err(format!(
                "password file {path:?}: no line for {:?}",
                login.join(":")
            )),
        }
    }
}

fn password_in(line: &[u8], login: &[String; 4]) -> Option<Vec<u8>> {
    let mut rest = line.strip_suffix(b"\r").unwrap_or(line);
    for wanted in login {
        rest = match rest.strip_prefix(b"*:") {
            Some(rest) => rest,
            None => after_field(rest, wanted)?,
        };
    }
    let mut password = Vec::new();
    let mut rest = rest.iter();
    while let Some(&byte) = rest.next()
        && byte != b':'
    {
        password.push(match byte {
            b'\\' => rest.next().copied().unwrap_or(byte),
            _ => byte,
        });
    }
    Some(password)
}

/// Returns the rest of the line, if it begins with the field `wanted`. As in libpq, the colons of
/// an IPv6 address match with and without a backslash.
fn after_field<'a>(mut line: &'a [u8], wanted: &str) -> Option<&'a [u8]> {
    for byte in wanted.bytes() {
        let unescaped = line.strip_prefix(b"\\").unwrap_or(line);
        line = unescaped.strip_prefix(&[byte])?;
    }
    line.strip_prefix(b":")
}
