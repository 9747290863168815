//! `Build` and `Run`: one of the two executables, and a process of it that takes commands.

use noex_testkit::{NodeCommand, Process, block_until, example};
use test_stores::wait::TIMEOUT;

#[derive(Debug, Clone, Copy)]
pub(super) enum Build {
    Old,
    New,
}

pub(super) struct Run(Process);

impl Build {
    /// Starts a node that hosts the type which `argument` selects.
    pub(super) fn start(self, argument: &str, url: &str) -> Run {
        Run::new(self.command(argument, url).spawn())
    }

    /// Checks that the program ends with an error before it serves anything. Returns its log.
    pub(super) fn refusal(self, argument: &str, url: &str) -> String {
        let mut node = self.command(argument, url).spawn();
        assert_eq!(node.read_line(TIMEOUT), None, "{argument} has started");
        assert_eq!(node.wait_within(TIMEOUT).code(), Some(1));
        // `main` prints the `Debug` form of its error.
        node.log().text().replace("\\\"", "\"")
    }

    pub(super) fn command(self, argument: &str, url: &str) -> NodeCommand {
        let (program, name) = match self {
            Self::Old => ("test_old_build", "old"),
            Self::New => ("test_new_build", "new"),
        };
        NodeCommand::new(example(program), name)
            .arguments(&[argument])
            .store(url)
    }
}

impl Run {
    /// Waits until the program has started.
    pub(super) fn new(process: Process) -> Self {
        let run = Self(process);
        run.answer().unwrap();
        run
    }

    #[track_caller]
    pub(super) fn ask(&self, command: &str) -> String {
        self.try_ask(command).unwrap()
    }

    #[track_caller]
    pub(super) fn try_ask(&self, command: &str) -> Result<String, String> {
        self.0.write(&format!("{command}\n")).unwrap();
        self.answer()
    }

    /// Repeats a command until its answer is `expected`.
    #[track_caller]
    pub(super) fn until(&self, command: &str, expected: &str) {
        let what = format!("`{command}` gives `{expected}`");
        block_until(TIMEOUT, &what, || self.ask(command) == expected);
    }

    /// Repeats a command until its answer contains `part`, and returns that answer.
    #[track_caller]
    pub(super) fn until_contains(&self, command: &str, part: &str) -> String {
        let mut answer = String::new();
        block_until(TIMEOUT, &format!("`{command}` has `{part}`"), || {
            answer = self.ask(command);
            answer.contains(part)
        });
        answer
    }

    /// Returns how many effects of jobs begin with `name`.
    pub(super) fn effects(&self, name: &str) -> usize {
        let start = format!("effect {name}");
        let lines = self.0.output().lines();
        lines.iter().filter(|line| line.starts_with(&start)).count()
    }

    /// Stops the node gracefully.
    pub(super) fn stop(&mut self) {
        assert!(self.0.wait().success());
    }

    #[track_caller]
    fn answer(&self) -> Result<String, String> {
        loop {
            let line = self.0.read_line(TIMEOUT).expect("the program answers");
            match line.split_once(' ') {
                Some(("ok", answer)) => return Ok(answer.into()),
                Some(("error", text)) => return Err(text.into()),
                _effect => {}
            }
        }
    }
}

#[track_caller]
pub(super) fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "`{part}` is not in: {text}");
    }
}
