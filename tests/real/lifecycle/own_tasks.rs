//! noex's own tasks and threads, with the program `tests/programs/own_tasks.rs` and with embedded nodes.

use std::net::SocketAddr;
use std::process::{Command, Stdio};

use noex::prelude::*;
use noex_core::{EventKind, Panic};
use noex_testkit::{PostgresServer, Process, TIMEOUT, eventually, example, poll, postgres_url};
use rustix::process::Signal;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

struct Room;

#[noex::server(entity, protocol = "own_tasks.room")]
impl Room {
    fn init(_key: u8) -> Self {
        Self
    }

    #[call]
    fn place(&self, cx: &mut Context<Self>) -> String {
        cx.node().id().name().to_owned()
    }
}

fn spawn(mut command: Command, store: &str) -> Process {
    command.envs([("TEST_PROGRAM", "own_tasks"), ("RUST_LOG", "info")]);
    command.envs([("NOEX_LISTEN", "127.0.0.1"), ("NOEX_PORT", "0")]);
    Process::spawn(command.env("NOEX_STORE", store).stdin(Stdio::piped()))
}

fn start(command: Command, store: &str) -> Process {
    let program = spawn(command, store);
    assert_eq!(program.read_line(TIMEOUT).as_deref(), Some("started"));
    program
}

fn run(program: &Process, command: &str) {
    program.write(&format!("{command}\n")).unwrap();
    let answer = program.read_line(TIMEOUT);
    assert_eq!(answer.as_deref(), Some("done"), "{command}");
}

/// The thread limit does not apply to root, so this runs the program as the user of the database.
fn start_as_other_user(server: &PostgresServer) -> Process {
    let copy = server.folder().join("test_node");
    noex_testkit::run(Command::new("cp").arg(example("test_node")).arg(&copy));
    let url = server.url().replace("127.0.0.1", "localhost");
    let program = start(server.command(copy), &url);
    run(&program, "host");
    run(&program, "add");
    program
}

fn wait_for_log(program: &Process, words: &[&str]) {
    poll(TIMEOUT, || program.log().lines_with(words).pop());
}

async fn get(addr: SocketAddr, path: &str) -> String {
    let mut stream = TcpStream::connect(addr).await.unwrap();
    let request = format!("GET {path} HTTP/1.0\r\n\r\n");
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    response
}

async fn start_host(config: ClusterConfig) -> Node {
    let node = Node::start(config.listen("127.0.0.1").port(0))
        .await
        .unwrap();
    node.cluster().running().await;
    node.within(Room::host(())).await.unwrap();
    node
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs PostgreSQL"]
async fn a_node_logs_in_again_while_blocking_tasks_have_all_threads() {
    let server = PostgresServer::new().await;
    let program = start_as_other_user(&server);
    run(&program, "use up threads");
    let ended = server.psql(
        "SELECT bool_or(pg_terminate_backend(pid, 10000)) FROM pg_stat_activity \
         WHERE application_name = 'noex'",
    );
    assert_eq!(ended.trim(), "t");
    run(&program, "add");
    assert!(program.log().lines_with(&["panicked"]).is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs PostgreSQL"]
async fn a_large_state_is_stored_at_the_thread_limit() {
    let server = PostgresServer::new().await;
    let program = start_as_other_user(&server);
    for command in ["forbid threads", "fill", "fill", "fill", "add"] {
        run(&program, command);
    }
}

#[test]
fn a_program_whose_vital_task_dies_names_it_and_exits_with_code_1() {
    let folder = tempfile::tempdir().unwrap();
    let store = format!("file:{}", folder.path().join("data.redb").display());
    let mut program = start(Command::new(example("test_node")), &store);
    run(&program, "host");
    program.write("panic\nadd\n").unwrap();
    assert_eq!(program.wait().code(), Some(1));
    wait_for_log(&program, &["vital task died", "store", "program_failed"]);
    wait_for_log(&program, &["node stopped"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn contract_c86_a_node_whose_vital_task_dies_fails_its_checks_and_gives_up_its_keys() {
    let mut tasks = vec!["cluster", "listener"];
    if cfg!(target_os = "linux") {
        tasks.push("memory limit");
    }
    for task in tasks {
        let failing = start_host(ClusterConfig::new("failing")).await;
        let addr = format!("127.0.0.1:{}", failing.id().port());
        assert_eq!(
            failing.within(Room::of(1).place()).await.unwrap(),
            "failing"
        );
        let healthy = start_host(ClusterConfig::new("healthy").seed(&addr)).await;
        let any_port = "127.0.0.1:0".parse().unwrap();
        let http = failing.observer().await.listen(any_port).unwrap();
        eventually("it is ready", async || {
            get(http, "/readyz").await.contains(" 200 ")
        })
        .await;

        failing.local().vitals().inject_panic(task);
        failing.set_memory_limit(noex::MemoryLimit::percent(100.0));
        let _wakes_the_listener = TcpStream::connect(&addr).await;
        timeout(TIMEOUT, failing.within(shutdown_signal()))
            .await
            .unwrap();

        let live = get(http, "/livez").await;
        assert!(live.contains(" 503 ") && live.contains(task), "{live}");
        assert!(get(http, "/readyz").await.contains(" 503 "));
        eventually("the key has moved", async || {
            healthy.within(Room::of(1).place()).await.as_deref() == Ok("healthy")
        })
        .await;
        assert_eq!(healthy.failure(), None);
        tokio::join!(failing.stop(), healthy.stop());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_tasks_and_servers_of_an_observer_restart_after_a_panic() {
    let restarts = async |task| {
        let node = Node::start_private().await;
        let local = node.local();
        let earlier = local.processes();
        local.vitals().inject_panic(task);
        node.observer().await;
        let panics = || local.event_count(EventKind::Panicked);
        eventually("the task has panicked", async || panics() == 1).await;
        local.vitals().inject_panic(task);
        eventually("it has run again", async || panics() == 2).await;

        let mut servers = local.processes();
        servers.retain(|pid| !earlier.contains(pid));
        assert_eq!(servers.len(), 3);
        for pid in servers {
            let name = local.process_info(pid).unwrap().names.remove(0);
            local.end_process(pid, ExitReason::Panic(Panic::new("bug".into(), None)));
            eventually(&name, async || {
                local.whereis(&name).is_some_and(|next| next != pid)
            })
            .await;
        }
        assert_eq!(node.failure(), None);
    };
    tokio::join!(restarts("observer"), restarts("dashboard"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_signal_ends_a_start_that_waits_for_a_silent_database() {
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = postgres_url(silent.local_addr().unwrap().port());
    let mut program = spawn(Command::new(example("test_node")), &url);
    let _login = timeout(TIMEOUT, silent.accept()).await.unwrap();

    program.signal(Signal::TERM);
    assert!(program.wait().success());
    wait_for_log(&program, &["the store is still being opened"]);
    wait_for_log(&program, &["node stopped"]);
    assert!(program.log().lines_with(&["unclean_stop"]).is_empty());
}
