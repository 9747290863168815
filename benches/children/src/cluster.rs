//! `Cluster`: the three processes, and their database.

use std::time::{Duration, Instant};

use noex_testkit::{NodeCommand, PostgresServer, Process, SECRET, block_until, free_port};

pub const PATIENCE: Duration = Duration::from_mins(9);

pub struct Cluster {
    pub nodes: Vec<Process>,
    pub database: Option<PostgresServer>,
    pub is_fixed: bool,
}

impl Cluster {
    /// Only the variant `fixed` starts with `count` children.
    pub fn start(variant: &str, count: u64) -> Self {
        let database = match variant {
            "postgres" => Some(harness::tokio_rt("ct").block_on(PostgresServer::new())),
            "dynamic" | "fixed" => None,
            _ => panic!("there is no variant {variant}"),
        };
        let mut cluster = Self {
            nodes: Vec::new(),
            database,
            is_fixed: variant == "fixed",
        };

        let seed = free_port();
        let commands = [
            cluster.command("a").port(seed),
            cluster.command("b").port(0).seed_ports([seed]),
            cluster.command("c").port(0).seed_ports([seed]),
        ];
        for command in commands {
            let node = command.spawn().quiet();
            ask(&node, "peers");
            cluster.nodes.push(node);
        }
        block_until(PATIENCE, "the nodes meet", || cluster.sum("peers") == 6.0);

        // The hosts start in turn, so the first one coordinates the dynamic children.
        if cluster.is_fixed {
            cluster.sum(&format!("fixed {count}"));
        } else {
            cluster.sum("dynamic");
            // This waits until the supervisor places children.
            ask(cluster.caller(), "churn 1 1");
        }
        cluster
    }

    /// Returns the node that makes all requests. It is never killed.
    pub fn caller(&self) -> &Process {
        &self.nodes[1]
    }

    /// Adds up the answers of all nodes.
    pub fn sum(&self, request: &str) -> f64 {
        self.nodes.iter().map(|node| ask(node, request)).sum()
    }

    pub fn wait_until_running(&self, count: u64) {
        // The wait for each answer is the only pause, because a failover can be short.
        let began = Instant::now();
        while self.sum("running") != count as f64 {
            assert!(began.elapsed() < PATIENCE, "some children don't run");
        }
    }

    /// Returns the number of states and claims in the store, including deleted ones.
    pub fn rows(&self) -> Option<f64> {
        let count = self
            .database
            .as_ref()?
            .psql("SELECT count(*) FROM noex_state");
        Some(count.trim().parse().expect("a count is a number"))
    }

    /// Ages the deleted rows by a day, and lets noex purge them.
    pub fn purge(&self) {
        let Some(database) = &self.database else {
            return;
        };
        database
            .psql("UPDATE noex_state SET deleted = deleted - interval '1 day' WHERE data IS NULL");
        // A node purges when it starts, and then only every ten minutes.
        let _purger = self.command("d").port(0).spawn().quiet();
        let due = "SELECT count(*) FROM noex_state WHERE deleted < now() - interval '1 day'";
        block_until(PATIENCE, "the purge ends", || {
            database.psql(due).trim() == "0"
        });
    }

    fn command(&self, name: &str) -> NodeCommand {
        let program = std::env::current_exe().expect("this program has a path");
        let command = NodeCommand::new(program, name)
            .clear_variables()
            .arguments(&["--node"])
            .listen("127.0.0.1")
            .secret(Some(SECRET));
        match &self.database {
            Some(database) => command.store(&database.url()),
            None => command,
        }
    }
}

/// Sends one of the requests of `node.rs`, and returns the answer.
pub fn ask(node: &Process, request: &str) -> f64 {
    node.write(&format!("{request}\n")).expect("the node runs");
    let answer = node.read_line(PATIENCE).expect("the node answers");
    answer.parse().expect("an answer is a number")
}
