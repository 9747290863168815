//! Runs the `noex` binary against a real node. `noex top` runs in a pseudo-terminal.

use std::fs::File;
use std::io::{Read, Write};
use std::num::NonZeroUsize;
use std::process::{Command, Output};
use std::sync::{Arc, Condvar, Mutex};
use std::time::Duration;

use noex::prelude::*;
use noex_testkit::{Process, TIMEOUT, cli};
use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};
use rustix::termios::{LocalModes, Winsize, tcgetattr, tcsetwinsize};
use serde_json::Value;
use tokio::net::TcpSocket;
use tokio::time::{interval, timeout};

const TOKEN: &str = "a-token-for-tests-only";

/// A process name with escape sequences that would clear the screen if printed unchanged, and with
/// characters that would reorder or break the line.
const HOSTILE_NAME: &str = "till\x1b[2J\u{9b}2J\u{202e}\u{200f}\u{61c}\u{2028}";
const SAFE_NAME: &str = "till?[2J?2J????";

#[derive(Debug)]
struct Till {
    sold: u64,
}

#[noex::server(debug)]
impl Till {
    fn init() -> Self {
        Self { sold: 40 }
    }

    #[cast]
    fn sell(&mut self) {
        self.sold += 1;
    }

    #[cast]
    async fn hang(&mut self) {
        std::future::pending::<()>().await;
    }
}

/// Starts a node with a supervised `Till` server. Returns the node, the server and the HTTP port.
async fn start() -> (Node, ServerRef<Till>, String) {
    let node = Node::start_local().await;
    let till = || {
        Till::start(())
            .name(HOSTILE_NAME)
            .mailbox_capacity(NonZeroUsize::new(9).unwrap())
    };
    Supervisor::builder()
        .child(ChildSpec::new("first-till", till))
        .start()
        .name("shop")
        .await
        .unwrap();
    let till = ServerRef::from_pid(node.local().whereis(HOSTILE_NAME).unwrap());
    let address = node
        .observer()
        .await
        .listen_with_token(([127, 0, 0, 1], 0).into(), TOKEN.parse().unwrap());
    let port = address.unwrap().port().to_string();
    exits_with(0, &["status", &port]).await;
    (node, till, port)
}

fn noex(arguments: &[&str]) -> Command {
    let mut command = cli();
    command.args(arguments).env_clear();
    command.env("NOEX_HTTP_TOKEN", TOKEN);
    command
}

/// Runs the program repeatedly until it exits with `code`. Returns the stdout and stderr of that
/// last run.
async fn exits_with(code: i32, arguments: &[&str]) -> String {
    let mut ticks = interval(Duration::from_millis(100));
    let runs = async {
        loop {
            let Output {
                status,
                stdout,
                stderr,
            } = noex(arguments).output().unwrap();
            if status.code() == Some(code) {
                return String::from_utf8([stdout, stderr].concat()).unwrap();
            }
            ticks.reset();
            ticks.tick().await;
        }
    };
    timeout(TIMEOUT, runs).await.unwrap()
}

/// A program in a pseudo-terminal of 80 columns and 24 rows.
pub(crate) struct Terminal {
    process: Process,
    keyboard: File,
    /// The side of the program. macOS resets the modes of a terminal when this side is closed.
    device: File,
    display: Arc<(Mutex<vt100::Parser>, Condvar)>,
}

impl Terminal {
    pub(crate) fn run(mut command: Command) -> Self {
        let keyboard = File::from(openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY).unwrap());
        grantpt(&keyboard)
            .and_then(|()| unlockpt(&keyboard))
            .unwrap();
        let path = ptsname(&keyboard, []).unwrap().into_string().unwrap();
        let device = || File::options().read(true).write(true).open(&path).unwrap();
        command.stdin(device()).stdout(device());
        tcsetwinsize(
            &keyboard,
            Winsize {
                ws_row: 24,
                ws_col: 80,
                ws_xpixel: 0,
                ws_ypixel: 0,
            },
        )
        .unwrap();
        let display = Arc::new((Mutex::new(vt100::Parser::new(24, 80, 0)), Condvar::new()));
        let mut output = keyboard.try_clone().unwrap();
        let shared = Arc::clone(&display);
        std::thread::spawn(move || {
            let mut bytes = [0; 4_096];
            let (parser, changed) = &*shared;
            while let Ok(len @ 1..) = output.read(&mut bytes) {
                parser.lock().unwrap().process(&bytes[..len]);
                changed.notify_all();
            }
        });
        Self {
            process: Process::spawn_with_own_stdout(&mut command),
            keyboard,
            device: device(),
            display,
        }
    }

    /// Types `keys`, and waits until the screen contains all of `texts`.
    pub(crate) fn expect(&mut self, keys: &str, texts: &[&str]) {
        self.keyboard.write_all(keys.as_bytes()).unwrap();
        self.wait(|screen| {
            let rows: String = screen
                .rows(0, 80)
                .map(|row| row.trim_end().to_owned() + "\n")
                .collect();
            texts.iter().all(|text| rows.contains(text))
        });
    }

    pub(crate) fn contents(&self) -> String {
        self.display.0.lock().unwrap().screen().contents()
    }

    fn wait(&self, condition: impl Fn(&vt100::Screen) -> bool) {
        let (parser, changed) = &*self.display;
        let (parser, wait) = changed
            .wait_timeout_while(parser.lock().unwrap(), TIMEOUT, |parser| {
                !condition(parser.screen())
            })
            .unwrap();
        assert!(!wait.timed_out(), "{}", parser.screen().contents());
    }

    fn echoes(&self) -> bool {
        tcgetattr(&self.device)
            .unwrap()
            .local_modes
            .contains(LocalModes::ECHO)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn contract_c72_top_shows_nodes_processes_the_tree_and_one_process() {
    let (node, till, port) = start().await;
    let mut top = Terminal::run(noex(&["top", &port]));
    top.expect("", &["1 of 1 nodes up", &format!("{}  up", node.id())]);
    assert!(!top.echoes());

    till.inspect().suspend();
    (0..2).for_each(|_| till.sell().unwrap());
    top.expect(
        "3",
        &[
            "│ shop (1)",
            "│ │ first-till",
            &format!("▲ {SAFE_NAME} is suspended"),
        ],
    );
    top.expect("2", &[&format!("TYPE\n{SAFE_NAME}"), "sort: mailbox"]);
    top.expect("\r", &["2 waiting", "linked to  shop", "sold: 40"]);
    till.inspect().resume();
    top.expect("", &["sold: 42"]);
    top.expect("\x1b", &["MAILBOX"]);
    top.expect("sss", &["TYPE\nnoex.", "sort: age"]);

    node.stop().await;
    drop(node);
    top.expect("", &["Showing old data", "MAILBOX"]);
    top.expect("q", &[]);
    top.wait(|screen| !screen.alternate_screen() && !screen.hide_cursor());
    assert!(top.process.wait().success() && top.echoes());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn contract_c72_status_tells_a_script_what_has_failed() {
    let (node, till, port) = start().await;
    till.hang().unwrap();
    for _ in 0..9 {
        till.cast_wait(TillCast::Sell).await.unwrap();
    }
    let status: Value =
        serde_json::from_str(&exits_with(1, &["status", "--json", &port]).await).unwrap();
    assert_eq!(status["nodes"][0]["id"], node.id().to_string());
    assert_eq!(
        status["problems"][0]["title"],
        format!("{SAFE_NAME} has a full mailbox")
    );
    assert!(
        exits_with(1, &["status", &port])
            .await
            .contains(&format!("■ {SAFE_NAME} has"))
    );

    let counts = noex(&["status", &port]).env_clear().output();
    assert_eq!(counts.unwrap().status.code(), Some(1));
    let quoted = noex(&["status", &port])
        .env("NOEX_HTTP_TOKEN", format!("\"{TOKEN}\""))
        .output();
    assert!(String::from_utf8_lossy(&quoted.unwrap().stdout).contains(SAFE_NAME));

    // On all addresses, a port requires the token from local clients too.
    let observer = node.observer().await;
    let open = observer.listen_with_token(([0, 0, 0, 0], 0).into(), TOKEN.parse().unwrap());
    let open = format!("127.0.0.1:{}", open.unwrap().port());
    let foreign = ["status", &open];
    assert!(error_of(noex(&foreign).env_clear()).contains("NOEX_HTTP_TOKEN"));
    let with_token = noex(&foreign).output();
    assert_eq!(with_token.unwrap().status.code(), Some(1));
    let from_env_file = noex(&["status"])
        .env("NOEX_HTTP", format!("\"{open}\"\r"))
        .env("NOEX_HTTP_TOKEN", format!("\"{TOKEN}\"\r"))
        .output();
    assert_eq!(from_env_file.unwrap().status.code(), Some(1));
    // A socket that does not listen refuses connections.
    let closed = TcpSocket::new_v4().unwrap();
    closed.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let closed_port = closed.local_addr().unwrap().port().to_string();
    assert!(
        exits_with(2, &["status", &closed_port])
            .await
            .contains("no answer from")
    );
    assert!(
        exits_with(2, &["top", &port])
            .await
            .contains("needs a terminal")
    );
}

/// Returns the error output of a command that must exit with 2.
fn error_of(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert_eq!(output.status.code(), Some(2), "{output:?}");
    String::from_utf8(output.stderr).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_closed_pipe_does_not_change_the_exit_code() {
    let (_node, _till, port) = start().await;
    let closed = || {
        let (_reader, writer) = std::io::pipe().unwrap();
        writer
    };
    for (arguments, code) in [
        (&["--help"][..], 0),
        (&["status", &port], 0),
        (&["wrong"], 2),
    ] {
        let status = noex(arguments).stdout(closed()).stderr(closed()).status();
        assert_eq!(status.unwrap().code(), Some(code), "{arguments:?}");
    }
}

#[test]
fn an_error_names_the_wrong_flag_or_command_but_no_value() {
    for (line, named) in [
        ("store jobs file:a --parkd", ": --parkd"),
        ("store jobs file:a --password=hunter", ": --password"),
        ("store jobs file:a --job hunter", ": --job"),
        ("store jobs file:a kind hunter", "unexpected argument"),
        ("store show file:a", ": <KIND>"),
        ("store lst", ": lst"),
        ("store password=hunter", "subcommand"),
    ] {
        let error = error_of(&mut noex(&Vec::from_iter(line.split(' '))));
        assert!(
            error.contains(named) && !error.contains("hunter"),
            "{error}"
        );
    }
}

#[test]
fn the_store_is_that_of_the_variable_unless_an_argument_names_one() {
    // Neither file exists, so the error shows which one the program has tried.
    for (line, expected) in [
        ("store list", "variable.redb"),
        ("store show shop::Cart -5", "variable.redb"),
        (
            "store jobs --receiver a=b noex.job:order.pay",
            "variable.redb",
        ),
        ("store retry wallet --all", "variable.redb"),
        ("store patches on", "only PostgreSQL"),
        ("store list file:argument.redb", "argument.redb"),
        (
            "store retry --all file:argument.redb wallet",
            "argument.redb",
        ),
        ("store show file:argument.redb", ": <KIND>"),
        ("store copy file:argument.redb", ": <TO>"),
    ] {
        let mut command = noex(&Vec::from_iter(line.split(' ')));
        let error = error_of(command.env("NOEX_STORE", "file:variable.redb"));
        assert!(error.contains(expected), "{line}: {error}");
    }
}
