//! `StoreFront`: two ordinary nodes and a canary on PostgreSQL, under load from 1,000 customers.

use std::fs::{File, read_to_string};
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use noex::prelude::*;
use noex_testkit::{PostgresServer, cli, free_port, repository};
use parking_lot::Mutex;
use tempfile::NamedTempFile;
use test_stores::customer::{Customer, CustomerClient};
use test_stores::wait::{TIMEOUT, eventually};
use tokio::sync::MutexGuard;
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::{MissedTickBehavior, interval};

use super::bank::{TOKEN, TURN};
use super::operator::Operator;
use crate::stores::host::{Host, start_caller};

const CUSTOMERS: u32 = 1_000;

pub(super) struct StoreFront {
    /// Asks the node `a`.
    pub(super) operator: Operator,
    pub(super) canary: Host,
    /// The ports of the dashboards of `a`, `b` and the canary.
    pub(super) ports: [u16; 3],
    /// The errors of all calls so far.
    pub(super) errors: Arc<Mutex<Vec<CallError>>>,
    /// What the last run of the script has printed.
    printed: NamedTempFile,
    mistake: &'static str,
    _load: JoinSet<()>,
    _ordinary: [Host; 2],
    caller: Node,
    database: PostgresServer,
    _turn: MutexGuard<'static, ()>,
}

impl StoreFront {
    /// The canary has version 1.5.0, a share of 0 %, and this mistake.
    pub(super) async fn start(mistake: &'static str) -> Self {
        let turn = TURN.lock().await;
        let caller = start_caller().await;
        let database = PostgresServer::new().await;
        let ports = [(); 3].map(|()| free_port());
        let start = |name, mistake, port| start_host(name, mistake, port, &caller, &database);
        let ordinary = [start("a", "none", ports[0]), start("b", "none", ports[1])];
        let canary = start("canary", mistake, ports[2]);

        let operator = Operator {
            port: ports[0],
            token: TOKEN,
        };
        eventually("the status has the canary", async || {
            operator.run("status").1.contains("1.5.0")
        })
        .await;

        let errors = Arc::default();
        let mut load = JoinSet::new();
        load.spawn(call_all(Arc::clone(&errors)));
        Self {
            operator,
            canary,
            ports,
            errors,
            printed: NamedTempFile::new().unwrap(),
            mistake,
            _load: load,
            _ordinary: ordinary,
            caller,
            database,
            _turn: turn,
        }
    }

    /// Waits until the canary has ended, and starts it again.
    pub(super) async fn restart_canary(&mut self) {
        eventually("the canary ends", async || {
            self.canary.process().has_ended()
        })
        .await;
        let port = self.ports[2];
        self.canary = start_host("canary", self.mistake, port, &self.caller, &self.database);
    }

    /// Waits until the status has this text, and returns its exit code.
    pub(super) async fn until_status_has(&self, part: &str) -> i32 {
        let mut exit_code = 0;
        eventually(part, async || {
            let (code, text) = self.operator.run("status");
            exit_code = code;
            text.contains(part)
        })
        .await;
        exit_code
    }

    pub(super) async fn until_script_says(&self, part: &str) {
        let has_said = async || read_to_string(&self.printed).unwrap().contains(part);
        eventually(part, has_said).await;
    }

    /// Starts `deploy/promote.sh`. The future returns its exit code, and all that it has printed.
    pub(super) fn promote(&self, arguments: &str) -> impl Future<Output = (i32, String)> + use<> {
        let mut folder = std::path::PathBuf::from(cli().get_program());
        folder.pop();
        let path = format!("{}:{}", folder.display(), std::env::var("PATH").unwrap());
        let mut command = Command::new(repository().join("deploy/promote.sh"));
        let printed = self.printed.path().to_owned();
        let file = File::create(&printed).unwrap();
        command
            .args(arguments.split(' '))
            .stdout(file.try_clone().unwrap())
            .stderr(file)
            .env("PATH", path)
            .env("NOEX_HTTP", self.operator.port.to_string())
            .env("NOEX_HTTP_TOKEN", TOKEN);
        let status = spawn_blocking(move || command.status().unwrap());
        async {
            let status = status.await.unwrap();
            let text = read_to_string(printed).unwrap();
            println!("{text}");
            (status.code().unwrap(), text)
        }
    }
}

fn start_host(name: &str, mistake: &str, port: u16, seed: &Node, store: &PostgresServer) -> Host {
    let (version, share) = match name {
        "canary" => ("1.5.0", "0%"),
        _ => ("1.4.0", ""),
    };
    let variables = [
        ("TEST_CUSTOMERS", mistake.into()),
        ("NOEX_PROGRAM_VERSION", version.into()),
        ("NOEX_SHARE", share.into()),
        ("NOEX_HTTP", port.to_string()),
        ("NOEX_HTTP_TOKEN", TOKEN.into()),
        ("RUST_LOG", "error".into()),
    ];
    Host::start(name, seed, &store.url(), &variables)
}

/// Calls all customers in turn, without waiting for the answers. One call in 21 places an order.
async fn call_all(errors: Arc<Mutex<Vec<CallError>>>) {
    let mut calls = JoinSet::new();
    let mut ticks = interval(Duration::from_millis(3));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    for number in 0_u32.. {
        ticks.tick().await;
        while let Some(result) = calls.try_join_next() {
            if let Err(error) = result.unwrap() {
                errors.lock().push(error);
            }
        }
        let customer = Customer::of(number % CUSTOMERS);
        calls.spawn(async move {
            if number.is_multiple_of(21) {
                customer.order().timeout(TIMEOUT).await
            } else {
                customer.orders().timeout(TIMEOUT).await.map(drop)
            }
        });
    }
}
