//! The programs of PostgreSQL, the user that runs them, and new data folders.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

use rustix::process::geteuid;
use tempfile::TempDir;

use crate::program::{build_folder, run};

/// The user id for the server if the tests run as root, because PostgreSQL refuses to run as root.
const UNPRIVILEGED_USER: u32 = 65_534;

/// Returns the path of a program of PostgreSQL, such as `psql`. The variable `TEST_POSTGRES` can
/// name the folder of the programs.
pub fn postgres_program(name: &str) -> PathBuf {
    if let Some(folder) = std::env::var_os("TEST_POSTGRES") {
        return Path::new(&folder).join(name);
    }
    let mut folders = Vec::new();
    if let Ok(versions) = fs::read_dir("/usr/lib/postgresql") {
        folders.extend(versions.flatten().map(|version| version.path().join("bin")));
    }
    let path = std::env::var_os("PATH").unwrap_or_default();
    folders.extend(std::env::split_paths(&path));
    for folder in folders {
        if folder.join("initdb").exists() && folder.join("postgres").exists() {
            return folder.join(name);
        }
    }
    panic!("this test needs PostgreSQL: `initdb` and `postgres`");
}

/// Returns a command that runs `program` in `folder`, as the server's user.
pub(super) fn command_in(folder: &Path, program: &Path) -> Command {
    let mut command = Command::new(program);
    if geteuid().is_root() {
        command.uid(UNPRIVILEGED_USER).gid(UNPRIVILEGED_USER);
    }
    command.current_dir(folder);
    command
}

/// Returns an empty folder that only the server's user may use.
pub(super) fn empty_folder() -> TempDir {
    let folder = TempDir::new().unwrap();
    fs::set_permissions(&folder, Permissions::from_mode(0o700)).unwrap();
    give_to_server(folder.path());
    folder
}

/// Returns a data folder as `initdb` leaves it. It is a copy, which takes a sixth of the time.
pub(super) fn initialized_folder() -> TempDir {
    static TEMPLATE: OnceLock<PathBuf> = OnceLock::new();
    let folder = empty_folder();
    let template = TEMPLATE.get_or_init(find_or_create_template);
    copy_contents(template, folder.path(), give_to_server);
    folder
}

/// The template stays in the build folder, for as long as the same PostgreSQL is installed.
fn find_or_create_template() -> PathBuf {
    let initdb = postgres_program("initdb");
    let installed = fs::metadata(&initdb).unwrap().ctime();
    let template = build_folder().join(format!("postgres-template-{installed}"));
    if template.exists() {
        return template;
    }
    // The server's user may have no access to the build folder.
    let original = empty_folder();
    let arguments = "-D . -U admin -E UTF8 --no-locale --no-sync".split(' ');
    run(command_in(original.path(), &initdb).args(arguments));
    let draft = TempDir::new_in(build_folder()).unwrap();
    copy_contents(original.path(), draft.path(), |_| {});
    if let Err(error) = fs::rename(&draft, &template) {
        // Another test process may have been faster.
        assert!(template.exists(), "{error}");
    }
    template
}

fn copy_contents(from: &Path, to: &Path, on_created: fn(&Path)) {
    for entry in fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let copy = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            fs::create_dir(&copy).unwrap();
            copy_contents(&entry.path(), &copy, on_created);
        } else {
            fs::copy(entry.path(), &copy).unwrap();
        }
        on_created(&copy);
    }
}

fn give_to_server(path: &Path) {
    if geteuid().is_root() {
        chown(path, Some(UNPRIVILEGED_USER), None).unwrap();
    }
}
