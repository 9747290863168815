//! `NodeCommand`: how the process of a node is started.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fmt::Display;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;

use crate::machine::raise_open_files_limit;
use crate::process::Process;
use crate::program::run;

/// The secret of the clusters of tests.
pub const SECRET: &str = "a secret for tests only";

/// A program that runs a node, and the settings of this node.
///
/// The standard input of the process is a pipe, so that the program can end with the test.
#[derive(Debug)]
#[must_use]
pub struct NodeCommand {
    pub(crate) name: String,
    prefix: Vec<String>,
    program: PathBuf,
    arguments: Vec<String>,
    inherits_variables: bool,
    seeds: Vec<String>,
    /// The variables of the named methods. `None` removes a variable.
    settings: BTreeMap<&'static str, Option<String>>,
    /// The variables of [`Self::variable`].
    variables: BTreeMap<&'static str, String>,
}

impl NodeCommand {
    /// A node without seeds, on a port that the system chooses.
    pub fn new(program: impl Into<PathBuf>, name: &str) -> Self {
        let command = Self {
            name: name.to_owned(),
            prefix: Vec::new(),
            program: program.into(),
            arguments: Vec::new(),
            inherits_variables: true,
            seeds: Vec::new(),
            settings: BTreeMap::new(),
            variables: BTreeMap::new(),
        };
        command.setting("NOEX_NAME", name).port(0)
    }

    /// Sets the address at which the node listens.
    pub fn listen(self, host: &str) -> Self {
        self.setting("NOEX_LISTEN", host)
    }

    /// Sets the port at which the node listens.
    pub fn port(self, port: u16) -> Self {
        self.setting("NOEX_PORT", port)
    }

    /// Lets the other nodes dial this port on loopback.
    pub fn advertise(self, port: u16) -> Self {
        self.setting("NOEX_ADVERTISE", format!("127.0.0.1:{port}"))
    }

    /// Adds a seed.
    pub fn seed(mut self, seed: impl Display) -> Self {
        self.seeds.push(seed.to_string());
        self
    }

    /// Adds a seed for each of these ports on loopback.
    pub fn seed_ports(mut self, ports: impl IntoIterator<Item = u16>) -> Self {
        for port in ports {
            self.seeds.push(format!("127.0.0.1:{port}"));
        }
        self
    }

    /// Sets the secret, or removes it.
    pub fn secret(mut self, secret: Option<&str>) -> Self {
        let secret = secret.map(str::to_owned);
        self.settings.insert("NOEX_SECRET", secret);
        self
    }

    /// Sets the URL of the store.
    pub fn store(self, url: &str) -> Self {
        self.setting("NOEX_STORE", url)
    }

    /// Sets the time between two heartbeats.
    pub fn heartbeat_interval(self, interval: Duration) -> Self {
        let interval = format!("{}ms", interval.as_millis());
        self.setting("NOEX_HEARTBEAT_INTERVAL", interval)
    }

    /// Sets the log level.
    pub fn log(self, level: &str) -> Self {
        self.setting("RUST_LOG", level)
    }

    /// Shifts the wall clock of the process, for example by `-1h`. This needs `faketime`.
    pub fn shift_clock(self, offset: &str) -> Self {
        let library = run(Command::new("faketime").args(["-m", "now", "printenv", "LD_PRELOAD"]));
        self.setting("LD_PRELOAD", library.trim())
            .setting("DONT_FAKE_MONOTONIC", 1)
            .setting("FAKETIME", offset)
    }

    /// Sets any environment variable. It takes precedence over the other methods.
    pub fn variable(mut self, name: &'static str, value: impl Display) -> Self {
        self.variables.insert(name, value.to_string());
        self
    }

    /// Passes none of the test's own environment variables to the process.
    pub fn clear_variables(mut self) -> Self {
        self.inherits_variables = false;
        self
    }

    /// Sets the arguments of the program.
    pub fn arguments(mut self, arguments: &[&str]) -> Self {
        self.arguments = arguments.iter().copied().map(str::to_owned).collect();
        self
    }

    /// Starts the program through a command that takes it as its last argument, such as
    /// [`Namespace::prefix`](crate::Namespace::prefix).
    pub fn prefix(mut self, prefix: Vec<String>) -> Self {
        self.prefix = prefix;
        self
    }

    /// Starts the process. It does not wait for the node.
    pub fn spawn(&self) -> Process {
        Process::spawn(&mut self.command())
    }

    /// Returns the command, for a test that runs it in another way.
    pub fn command(&self) -> Command {
        raise_open_files_limit();
        let mut words: Vec<OsString> = self.prefix.iter().map(OsString::from).collect();
        words.push(self.program.clone().into());
        let mut command = Command::new(&words[0]);
        command.args(&words[1..]).args(&self.arguments);
        command.stdin(Stdio::piped());
        if !self.inherits_variables {
            command.env_clear();
        }
        command.env("NOEX_SEEDS", self.seeds.join(","));
        for (name, value) in &self.settings {
            match value {
                Some(value) => command.env(name, value),
                None => command.env_remove(name),
            };
        }
        command.envs(&self.variables);
        command
    }

    fn setting(mut self, name: &'static str, value: impl Display) -> Self {
        self.settings.insert(name, Some(value.to_string()));
        self
    }
}
