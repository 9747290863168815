//! `Process`: a child process that does not outlive its test.

use std::io::{self, Write};
use std::path::Path;
use std::process::{Child, ChildStdin, ChildStdout, Command, ExitStatus};
use std::time::{Duration, Instant};
use std::{fs, thread};

use parking_lot::Mutex;
#[cfg(unix)]
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};

use crate::output::Output;
use crate::wait::block_until;

/// The pause between two attempts to read a line. It is short, because tests measure when lines
/// arrive.
const READ_PAUSE: Duration = Duration::from_millis(2);

/// A child process, and what it prints. Dropping this kills it.
#[derive(Debug)]
pub struct Process {
    name: String,
    /// On Windows, asking whether the process has ended needs `&mut Child`.
    child: Mutex<Child>,
    input: Option<ChildStdin>,
    /// Once this is known, the system may give the process ID to another process.
    status: Option<ExitStatus>,
    output: Output,
    log: Output,
}

impl Process {
    /// Starts a process, and records its standard output and its standard error.
    pub fn spawn(command: &mut Command) -> Self {
        let output = Output::new(format!("output of {}", name_of(command)));
        command.stdout(output.writer());
        Self::start(command, output)
    }

    /// Like [`spawn`](Self::spawn), but the standard output stays as `command` has set it.
    pub fn spawn_with_own_stdout(command: &mut Command) -> Self {
        Self::start(command, Output::new(String::new()))
    }

    /// Prints nothing unless the process is dropped by a panic, and then only the last lines. This
    /// is for long logs, and for benchmarks.
    #[must_use]
    pub fn quiet(self) -> Self {
        self.output.set_quiet();
        self.log.set_quiet();
        self
    }

    /// Returns the standard output, which the command must have set to a pipe.
    pub fn take_stdout(&mut self) -> ChildStdout {
        self.child.get_mut().stdout.take().expect("it is piped")
    }

    /// Kills the process with SIGKILL, which also ends a suspended one, and waits for its end.
    pub fn kill(&mut self) {
        self.child.get_mut().kill().expect("it is a child process");
        self.wait();
    }

    /// Closes the standard input, and blocks until the process has ended.
    pub fn wait(&mut self) -> ExitStatus {
        self.input = None;
        let status = self.child.get_mut().wait().expect("it is a child process");
        self.status = Some(status);
        status
    }

    /// Blocks until the process has ended by itself, for at most `timeout`.
    #[track_caller]
    pub fn wait_within(&mut self, timeout: Duration) -> ExitStatus {
        block_until(timeout, &format!("{} ends", self.name), || self.has_ended());
        self.wait()
    }

    /// Returns the exit status, if the process has ended.
    pub fn status(&mut self) -> Option<ExitStatus> {
        self.status = self
            .child
            .get_mut()
            .try_wait()
            .expect("it is a child process");
        self.status
    }

    /// Returns the process ID.
    pub fn pid(&self) -> u32 {
        self.child.lock().id()
    }

    /// Returns what the process has written to its standard output.
    pub fn output(&self) -> &Output {
        &self.output
    }

    /// Returns what the process has written to its standard error.
    pub fn log(&self) -> &Output {
        &self.log
    }

    /// Blocks until there is a [next line](Output::next_line) of the standard output. Returns
    /// `None` if the process ends or `timeout` passes first.
    pub fn read_line(&self, timeout: Duration) -> Option<String> {
        let deadline = Instant::now() + timeout;
        loop {
            let is_over = self.has_ended() || Instant::now() >= deadline;
            let line = self.output.next_line();
            if line.is_some() || is_over {
                return line;
            }
            thread::sleep(READ_PAUSE);
        }
    }

    /// Writes to the standard input, which the command must have set to a pipe.
    ///
    /// # Errors
    /// If the process has ended.
    pub fn write(&self, text: &str) -> io::Result<()> {
        let mut input = self.input.as_ref().expect("it is piped and open");
        input.write_all(text.as_bytes())
    }

    /// Whether the process has ended.
    pub fn has_ended(&self) -> bool {
        self.status.is_some() || self.has_exited()
    }

    /// Returns the resident memory of the process, in KiB. Only for Linux.
    pub fn memory(&self) -> u64 {
        let status = fs::read_to_string(format!("/proc/{}/status", self.pid())).unwrap();
        let (_, rest) = status.split_once("VmRSS:").expect("the process runs");
        rest.split_whitespace().next().unwrap().parse().unwrap()
    }

    fn start(command: &mut Command, output: Output) -> Self {
        let name = name_of(command);
        let log = Output::new(format!("log of {name}"));
        let mut child = match command.stderr(log.writer()).spawn() {
            Ok(child) => child,
            Err(error) => panic!("this test needs {:?}: {error}", command.get_program()),
        };
        Self {
            name,
            input: child.stdin.take(),
            child: Mutex::new(child),
            status: None,
            output,
            log,
        }
    }
}

#[cfg(unix)]
impl Process {
    /// Sends SIGTERM, and waits for the end of the process.
    pub async fn terminate(&mut self, timeout: Duration) -> ExitStatus {
        self.signal(Signal::TERM);
        let what = format!("{} ends", self.name);
        crate::eventually_within(timeout, &what, async || self.has_ended()).await;
        self.wait()
    }

    /// Sends a signal. After SIGSTOP, this waits until all threads of the process are stopped,
    /// because they may run for a moment.
    pub fn signal(&self, signal: Signal) {
        assert_eq!(self.status, None, "{} has ended", self.name);
        kill_process(Pid::from_child(&self.child.lock()), signal).expect("the process exists");
        if signal == Signal::STOP {
            self.is_in_state(WaitIdOptions::STOPPED | WaitIdOptions::EXITED);
        }
    }

    fn has_exited(&self) -> bool {
        self.is_in_state(WaitIdOptions::EXITED | WaitIdOptions::NOHANG)
    }

    /// Without `NOHANG`, this blocks until the process is in one of the states.
    fn is_in_state(&self, states: WaitIdOptions) -> bool {
        let pid = Pid::from_child(&self.child.lock());
        // `NOWAIT` leaves the exit status to `child`.
        rustix::io::retry_on_intr(|| waitid(WaitId::Pid(pid), states | WaitIdOptions::NOWAIT))
            .expect("it is a child process")
            .is_some()
    }
}

#[cfg(not(unix))]
impl Process {
    fn has_exited(&self) -> bool {
        let status = self.child.lock().try_wait();
        status.expect("it is a child process").is_some()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if thread::panicking()
            && let Some(status) = self.status()
        {
            eprintln!("== {} has ended with {status}", self.name);
        }
        self.kill();
    }
}

/// Returns the name of the node that the command starts, or else that of its program.
fn name_of(command: &Command) -> String {
    for (variable, value) in command.get_envs() {
        if variable == "NOEX_NAME"
            && let Some(name) = value
        {
            return format!("node {}", name.display());
        }
    }
    let program = Path::new(command.get_program());
    program.file_name().unwrap().display().to_string()
}
