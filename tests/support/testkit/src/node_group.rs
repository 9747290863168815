//! `NodeGroup`: what the nodes of one test share, and what they have printed.

use std::path::Path;

use tempfile::TempDir;

use crate::node_command::NodeCommand;
use crate::output::Output;
use crate::process::Process;

/// Starts nodes with one cluster name and one working folder, and keeps what they have printed
/// after their end. A test that fails shows the end of each log, and leaves the folder.
#[derive(Debug)]
pub struct NodeGroup {
    /// The cluster name of the next node. It is random, so that a node does not join another test
    /// that reuses the port of a killed node.
    pub cluster_name: String,
    folder: TempDir,
    runs: Vec<Run>,
}

#[derive(Debug)]
struct Run {
    name: String,
    output: Output,
    log: Output,
}

impl Default for NodeGroup {
    fn default() -> Self {
        Self {
            cluster_name: format!("test{}", rand::random::<u32>()),
            folder: TempDir::new().unwrap(),
            runs: Vec::new(),
        }
    }
}

impl NodeGroup {
    /// Starts the process of a node. It does not wait for the node.
    pub fn spawn(&mut self, node: NodeCommand) -> Process {
        let mut command = node.command();
        command.env("NOEX_CLUSTER_NAME", &self.cluster_name);
        let process = Process::spawn(command.current_dir(&self.folder)).quiet();
        self.runs.push(Run {
            name: node.name,
            output: process.output().clone(),
            log: process.log().clone(),
        });
        process
    }

    /// Returns the working folder of the nodes.
    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Returns the standard output of the latest node with this name.
    pub fn output(&self, name: &str) -> &Output {
        &self.latest(name).output
    }

    /// Returns the log of the latest node with this name.
    pub fn log(&self, name: &str) -> &Output {
        &self.latest(name).log
    }

    fn latest(&self, name: &str) -> &Run {
        self.runs
            .iter()
            .rfind(|run| run.name == name)
            .expect("the node was started")
    }
}

impl Drop for NodeGroup {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.folder.disable_cleanup(true);
            eprintln!(
                "== the files of the nodes are in {}",
                self.folder().display()
            );
        }
    }
}
