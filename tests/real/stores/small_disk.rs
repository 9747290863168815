//! `SmallDisk`: a file system that a test can fill.

use std::fs::File;
use std::io::{ErrorKind, Read, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use tempfile::TempDir;

pub(crate) struct SmallDisk {
    /// The file system exists until the standard input of this process is closed.
    owner: Child,
    path: PathBuf,
    _mount_point: TempDir,
}

impl SmallDisk {
    pub(crate) fn new(bytes: u64) -> Self {
        let mount_point = TempDir::new().unwrap();
        let script = format!("mount -t tmpfs -o size={bytes} tmpfs $0 && echo && exec cat");
        let mount = |namespaces| {
            let mut owner = Command::new("unshare")
                .args([namespaces, "sh", "-c", &script])
                .arg(mount_point.path())
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .stderr(Stdio::null())
                .spawn()
                .ok()?;
            owner.stdout.as_mut()?.read_exact(&mut [0]).ok()?;
            Some(owner)
        };
        let owner = ["-m", "-rm"]
            .into_iter()
            .find_map(mount)
            .expect("this test needs mount namespaces: `unshare -m` or `unshare -rm`");
        Self {
            path: format!("/proc/{}/root{}", owner.id(), mount_point.path().display()).into(),
            owner,
            _mount_point: mount_point,
        }
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    pub(crate) fn free(&self) -> u64 {
        let disk = rustix::fs::statvfs(&self.path).unwrap();
        disk.f_bavail * disk.f_frsize
    }

    /// Fills the disk with the file `ballast`, except for at most this many bytes.
    pub(crate) fn leave(&self, bytes: u64) {
        let mut ballast = File::create(self.path.join("ballast")).unwrap();
        // A node may be filling the disk at the same time.
        loop {
            let size = self.free().saturating_sub(bytes).min(256 << 10);
            if size == 0 {
                return;
            }
            if let Err(error) = ballast.write_all(&vec![1; size as usize]) {
                assert_eq!(error.kind(), ErrorKind::StorageFull);
                return;
            }
        }
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        let _it_has_nothing_to_report = self.owner.wait();
    }
}
