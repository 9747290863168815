//! `Namespace`: a network and a table of mounts of their own. Needs Linux and root.

use std::fs;
use std::process::{Command, Stdio};

use tempfile::TempDir;

use crate::process::Process;
use crate::program::run;
use crate::wait::TIMEOUT;

/// A network namespace with nothing but loopback, and a mount namespace. They are removed when this
/// is dropped or the test's process ends.
#[derive(Debug)]
pub struct Namespace {
    /// The process that keeps the namespaces alive until its standard input closes.
    keeper: Process,
    files: TempDir,
}

impl Namespace {
    /// Creates the namespaces.
    pub fn create() -> Self {
        let mut command = Command::new("unshare");
        command.args(["--mount", "--propagation=private", "--net", "sh", "-ec"]);
        command.arg("ip link set lo up; echo ready; exec cat");
        let keeper = Process::spawn(command.stdin(Stdio::piped())).quiet();
        let is_ready = keeper.read_line(TIMEOUT).is_some();
        assert!(is_ready, "this test needs root and network namespaces");
        let files = TempDir::new().unwrap();
        Self { keeper, files }
    }

    /// Runs a shell script in the namespace. All its commands must succeed.
    pub fn run(&self, script: &str) {
        run(self.command("sh").args(["-ec", script]));
    }

    /// Replaces a file of `/etc`, such as `hosts`, for the processes in the namespace.
    pub fn set_etc_file(&self, name: &str, text: &str) {
        let path = self.files.path().join(name);
        fs::write(&path, text).unwrap();
        let target = format!("/etc/{name}");
        run(self.command("mount").arg("--bind").arg(path).arg(target));
    }

    /// Returns the words of a command that runs a program in the namespace.
    pub fn prefix(&self) -> Vec<String> {
        let keeper = self.pid().to_string();
        let words = ["nsenter", "--target", &keeper, "--mount", "--net"];
        words.map(str::to_owned).to_vec()
    }

    /// Moves this thread, and no other one, into the network of the namespace.
    #[cfg(target_os = "linux")]
    pub fn enter(&self) {
        use std::os::fd::AsFd;

        use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

        let network = fs::File::open(format!("/proc/{}/ns/net", self.pid())).unwrap();
        let kind = Some(LinkNameSpaceType::Network);
        move_into_link_name_space(network.as_fd(), kind).expect("the namespace can be entered");
    }

    /// Panics, because only Linux has namespaces.
    #[cfg(not(target_os = "linux"))]
    pub fn enter(&self) {
        panic!("this test needs the network namespaces of Linux");
    }

    /// Replaces all rules of nftables in one step.
    pub(crate) fn set_rules(&self, family: &str, hook: &str, rules: &[String]) {
        let rules = rules.join("\n");
        let script = format!(
            "table {family} faults
             delete table {family} faults
             table {family} faults {{
                 chain faults {{
                     type filter hook {hook} priority 0
                     {rules}
                 }}
             }}\n"
        );
        let mut command = self.command("nft");
        let mut nft = Process::spawn(command.args(["-f", "-"]).stdin(Stdio::piped()));
        // If the process has ended too early, its log says why.
        let _has_ended = nft.write(&script);
        assert!(
            nft.wait().success(),
            "this test needs nft to run:\n{script}"
        );
    }

    /// Returns the ID of a process in the namespace.
    pub(crate) fn pid(&self) -> u32 {
        self.keeper.pid()
    }

    fn command(&self, program: &str) -> Command {
        let prefix = self.prefix();
        let mut command = Command::new(&prefix[0]);
        command.args(&prefix[1..]).arg(program);
        command
    }
}
