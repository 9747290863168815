//! Where libpq's files are, and how they are read.

use std::env;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

const FILE_SIZE_MAX: u64 = 16 << 20;

/// Returns the host of an address that has none. libpq has it compiled in: Linux distributions
/// choose the first folder, and PostgreSQL's own build the second.
pub(crate) fn default_socket_folder() -> &'static str {
    match "/var/run/postgresql" {
        _ if cfg!(windows) => "localhost",
        folder if Path::new(folder).is_dir() => folder,
        _ => "/tmp",
    }
}

/// Returns the path of a file in `~/.postgresql`.
pub(crate) fn tls_file(name: &str) -> Option<PathBuf> {
    let folder = if cfg!(windows) { "" } else { ".postgresql" };
    Some(home()?.join(folder).join(name))
}

pub(crate) fn read(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    let size = (File::open(path)?.take(FILE_SIZE_MAX + 1)).read_to_end(&mut bytes)?;
    if size as u64 > FILE_SIZE_MAX {
        return Err(io::Error::other("the file is larger than 16 MiB"));
    }
    Ok(bytes)
}

/// Fails if other users have access to the file. If root owns it, it may have the permissions
/// `allowed_for_root` too.
#[cfg(unix)]
pub(crate) fn check_private(path: &Path, allowed_for_root: u32) -> io::Result<()> {
    use std::os::unix::fs::MetadataExt;

    let file = path.metadata()?;
    let allowed = if file.uid() == 0 { allowed_for_root } else { 0 };
    if !file.is_file() {
        return Err(io::Error::other("it is not a plain file"));
    }
    if file.mode() & 0o077 & !allowed != 0 {
        return Err(io::Error::other("others have access to it: chmod 600"));
    }
    Ok(())
}

#[cfg(not(unix))]
pub(crate) fn check_private(path: &Path, _allowed_for_root: u32) -> io::Result<()> {
    path.metadata().map(drop)
}

pub(super) fn home() -> Option<PathBuf> {
    if cfg!(windows) {
        return Some(PathBuf::from(env::var_os("APPDATA")?).join("postgresql"));
    }
    env::home_dir()
}
