//! `Side`: the nodes of one side of the comparison, as child processes.

use std::io::{BufRead, BufReader, Lines, Write};
use std::process::{Child, ChildStdout, Command, Stdio};

use crate::node::REMOTE_HOST;

pub struct Side {
    nodes: Vec<NodeProcess>,
    /// For remote calls, each node has a second one of its size, which runs its servers.
    _hosts: Vec<NodeProcess>,
}

impl Side {
    /// Starts a node for each of these numbers of workers.
    pub fn start(row: &str, sizes: &[usize]) -> Self {
        let mut nodes = Vec::new();
        let mut hosts = Vec::new();
        for &workers in sizes {
            let mut seed = None;
            if row == "remote" {
                let mut host = NodeProcess::start(REMOTE_HOST, workers, None);
                seed = Some(format!("127.0.0.1:{}", host.read_line()));
                hosts.push(host);
            }
            nodes.push(NodeProcess::start(row, workers, seed));
        }
        for node in &mut nodes {
            let _port = node.read_line();
        }
        Self {
            nodes,
            _hosts: hosts,
        }
    }

    /// Lets all nodes work for one slice, and returns their operations per second.
    pub fn run_slice(&mut self) -> f64 {
        for node in &mut self.nodes {
            let input = node.child.stdin.as_mut().expect("the input is a pipe");
            writeln!(input).expect("the node runs");
        }
        let mut rate = 0.0;
        for node in &mut self.nodes {
            rate += node.read_line().parse::<f64>().expect("a rate is a number");
        }
        rate
    }
}

struct NodeProcess {
    child: Child,
    output: Lines<BufReader<ChildStdout>>,
}

impl NodeProcess {
    fn start(row: &str, workers: usize, seed: Option<String>) -> Self {
        let mut command = Command::new(std::env::current_exe().expect("the program has a path"));
        command.args(["--node", row, "--workers", &workers.to_string()]);
        if let Some(seed) = seed {
            command.args(["--seed", &seed]);
        }
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.spawn().expect("the node starts");
        let output = child.stdout.take().expect("the output is a pipe");
        let output = BufReader::new(output).lines();
        Self { child, output }
    }

    fn read_line(&mut self) -> String {
        let line = self.output.next().expect("the node runs");
        line.expect("the node prints text")
    }
}

impl Drop for NodeProcess {
    fn drop(&mut self) {
        // This closes the input, which ends the node.
        self.child.wait().expect("the node was started");
    }
}
