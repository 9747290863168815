//! `Namespace`: a network and a resolver for one test, in which nodes can be started.

use std::io::{BufRead, BufReader};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};

/// The address that the system selects for connections to other machines. The namespace has a route
/// for such connections, but no other machine can be reached.
pub(crate) const OWN_ADDRESS: &str = "10.244.1.7";

/// The name of [`OWN_ADDRESS`] in the hosts file, like that of the first pod of a headless service.
pub(crate) const POD_NAME: &str = "shop-0.shop-headless.default.svc.cluster.local";

/// The address of the name server for processes in the namespace.
pub(crate) const NAME_SERVER: &str = "127.0.0.53:53";

/// A network with nothing but loopback, and a resolver that only uses [`NAME_SERVER`].
pub(crate) struct Namespace {
    /// The process that keeps the namespace alive.
    keeper: Child,
    files: PathBuf,
}

/// The script of the process that keeps the namespace alive. The files that it mounts configure the
/// resolver.
const KEEP: &str = "
    set -e
    mount --make-rprivate /
    for file in resolv.conf nsswitch.conf hosts; do mount --bind \"$0/$file\" /etc/$file; done
    ip link set lo up
    ip address add $1 dev lo
    ip route add default dev lo src $1
    echo ready
    exec cat
";

impl Namespace {
    /// Creates a namespace.
    ///
    /// # Panics
    /// If the machine does not allow it.
    pub(crate) fn new() -> Self {
        Self::try_new().expect("this test needs root and network namespaces")
    }

    fn try_new() -> Result<Self, String> {
        static COUNT: AtomicU32 = AtomicU32::new(0);
        let count = COUNT.fetch_add(1, Ordering::Relaxed);
        let files = format!("noex-namespace-{}-{count}", std::process::id());
        let files = std::env::temp_dir().join(files);
        std::fs::create_dir_all(&files).map_err(|error| error.to_string())?;
        let hosts = format!("127.0.0.1 localhost\n{OWN_ADDRESS}\t{POD_NAME}\tshop-0\n");
        let resolv = "nameserver 127.0.0.53\noptions timeout:2 attempts:2\n";
        for (file, text) in [
            ("resolv.conf", resolv),
            ("nsswitch.conf", "hosts: files dns\n"),
            ("hosts", &hosts),
        ] {
            std::fs::write(files.join(file), text).map_err(|error| error.to_string())?;
        }
        let keeper = Command::new("unshare")
            .args(["--mount", "--net", "sh", "-c", KEEP])
            .arg(&files)
            .arg(OWN_ADDRESS)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn();
        let mut namespace = Self {
            keeper: keeper.map_err(|error| format!("unshare: {error}"))?,
            files,
        };
        namespace.wait()?;
        Ok(namespace)
    }

    fn wait(&mut self) -> Result<(), String> {
        let mut printed = String::new();
        let output = self.keeper.stdout.take().expect("it is piped");
        let read = BufReader::new(output).read_line(&mut printed);
        read.map_err(|error| error.to_string())?;
        if printed == "ready\n" {
            return Ok(());
        }
        let errors = self.keeper.stderr.take().expect("it is piped");
        let errors = std::io::read_to_string(errors);
        Err(errors.unwrap_or_else(|error| error.to_string()))
    }

    /// Returns the words of a command that runs a program in the namespace.
    pub(crate) fn prefix(&self) -> Vec<String> {
        let keeper = self.keeper.id().to_string();
        ["nsenter", "--target", &keeper, "--mount", "--net"]
            .map(str::to_owned)
            .to_vec()
    }

    /// Moves this thread, and no other one, into the network of the namespace.
    #[cfg(target_os = "linux")]
    pub(crate) fn enter(&self) {
        use std::os::fd::AsFd;

        use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

        let network = std::fs::File::open(format!("/proc/{}/ns/net", self.keeper.id())).unwrap();
        let kind = Some(LinkNameSpaceType::Network);
        move_into_link_name_space(network.as_fd(), kind).expect("the namespace can be entered");
    }

    #[cfg(not(target_os = "linux"))]
    pub(crate) fn enter(&self) {
        panic!("this test needs the network namespaces of Linux");
    }
}

impl Drop for Namespace {
    fn drop(&mut self) {
        drop(self.keeper.kill());
        drop(self.keeper.wait());
        drop(std::fs::remove_dir_all(&self.files));
    }
}
