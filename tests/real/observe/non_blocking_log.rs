//! A log whose standard error is in non-blocking mode, with `tests/programs/health.rs`.

use std::fs::File;
use std::io::Read;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use noex_testkit::{NodeCommand, Process, TIMEOUT, block_until, example};
use rustix::fs::{Mode, OFlags, fcntl_setfl, open};
use rustix::io::{FdFlags, fcntl_setfd};
use rustix::process::Signal;
use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};

/// The number of threads that share the lines of the command `burst`.
const THREADS: usize = 4;

/// The two ends of a program's standard error.
struct Channel {
    reader: OwnedFd,
    writer: OwnedFd,
}

impl Channel {
    fn socket() -> Self {
        let (reader, writer) = UnixStream::pair().unwrap();
        Self {
            reader: reader.into(),
            writer: writer.into(),
        }
    }

    fn pipe() -> Self {
        let (reader, writer) = std::io::pipe().unwrap();
        Self {
            reader: reader.into(),
            writer: writer.into(),
        }
    }

    /// Unlike the others, a terminal takes a part of a short line.
    fn terminal() -> Self {
        let reader = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY).unwrap();
        fcntl_setfd(&reader, FdFlags::CLOEXEC).unwrap();
        grantpt(&reader).unwrap();
        unlockpt(&reader).unwrap();
        let path = ptsname(&reader, Vec::new()).unwrap();
        let flags = OFlags::WRONLY | OFlags::NOCTTY | OFlags::CLOEXEC;
        let writer = open(path, flags, Mode::empty()).unwrap();
        Self { reader, writer }
    }
}

/// Starts a program that logs into `channel`. Its standard output is in [`Process::log`].
fn start(channel: Channel, format: &str) -> (Process, File) {
    fcntl_setfl(&channel.writer, OFlags::NONBLOCK).unwrap();
    let swap_outputs = ["sh", "-c", r#"exec "$0" "$@" 3>&1 1>&2 2>&3 3>&-"#];
    let node = NodeCommand::new(example("test_node"), "a")
        .variable("TEST_PROGRAM", "health")
        .variable("NOEX_LOG", format)
        .listen("127.0.0.1")
        .log("info")
        .prefix(swap_outputs.map(str::to_owned).into());
    let process = Process::spawn_with_own_stdout(node.command().stdout(channel.writer));
    (process, channel.reader.into())
}

/// Returns when the program has logged that many lines.
fn burst(process: &Process, lines: usize) {
    let done = || process.log().text().matches("done").count();
    let before = done();
    let command = format!("burst {}\n", lines / THREADS);
    process.write(&command).unwrap();
    block_until(TIMEOUT, "the burst ends", || done() > before);
}

/// Reads until the program has ended, with a `pause` after every 4 KiB.
fn read(mut reader: File, pause: Duration) -> JoinHandle<String> {
    thread::spawn(move || {
        let mut log = Vec::new();
        let mut buffer = [0; 4_096];
        // A terminal ends with an error.
        while let Ok(size @ 1..) = reader.read(&mut buffer) {
            log.extend(&buffer[..size]);
            thread::sleep(pause);
        }
        String::from_utf8(log).unwrap()
    })
}

/// Counts the lines of a burst, and checks that they are whole and in order.
fn count_in_order(log: &str) -> usize {
    let mut last = [None; THREADS];
    let mut count = 0;
    for line in log.lines() {
        let Some((head, rest)) = line.split_once('<') else {
            assert!(!line.contains('>'), "{line}");
            continue;
        };
        assert_eq!(head.matches("INFO").count(), 1, "{line}");
        let (thread, number) = rest.split_once('>').unwrap().0.split_once(' ').unwrap();
        let number = Some(number.parse::<usize>().unwrap());
        let last = &mut last[thread.parse::<usize>().unwrap()];
        assert!(*last < number, "{line}");
        *last = number;
        count += 1;
    }
    count
}

#[test]
fn contract_c71_lines_that_do_not_fit_block_no_thread_and_arrive_in_order() {
    for channel in [Channel::socket, Channel::pipe, Channel::terminal] {
        let (mut process, reader) = start(channel(), "text");
        burst(&process, 2_000);
        let log = read(reader, Duration::ZERO);
        // These lines meet a queue that is being emptied.
        burst(&process, 2_000);

        process.write("return\n").unwrap();
        assert!(process.wait_within(TIMEOUT).success());
        let log = log.join().unwrap();
        assert_eq!(count_in_order(&log), 4_000);
        assert!(log.contains("node stopped"));
    }
}

#[test]
fn json_lines_that_do_not_fit_stay_whole_and_a_panic_follows_them() {
    let (mut process, reader) = start(Channel::terminal(), "json");
    burst(&process, 2_000);
    let log = read(reader, Duration::ZERO);
    process.write("panic\n").unwrap();
    assert_eq!(process.wait_within(TIMEOUT).code(), Some(101));

    let log = log.join().unwrap();
    for line in log.lines() {
        serde_json::from_str::<serde_json::Value>(line).expect(line);
    }
    let (before, _) = log.split_once("main has a bug").unwrap();
    assert_eq!(count_in_order(before), 2_000);
}

#[test]
fn a_reader_that_stops_or_closes_does_not_keep_the_program_from_exiting() {
    let (stalled, _unread) = start(Channel::socket(), "text");
    let (closed, reader) = start(Channel::socket(), "text");
    burst(&stalled, 2_000);
    stalled.write("return\n").unwrap();

    burst(&closed, 2_000);
    drop(reader);
    burst(&closed, 2_000);
    closed.write("return\n").unwrap();

    for mut process in [stalled, closed] {
        assert!(process.wait_within(TIMEOUT).success());
        assert!(process.log().text().contains("terminated"));
    }
}

#[test]
#[ignore = "takes 4 s, because the reader is slow"]
fn contract_c71_a_slow_reader_gets_a_whole_burst_and_the_error_of_main() {
    let (mut process, reader) = start(Channel::socket(), "text");
    let log = read(reader, Duration::from_millis(10));
    burst(&process, 20_000);
    process.write("fail\n").unwrap();
    assert_eq!(process.wait_within(3 * TIMEOUT).code(), Some(1));

    let log = log.join().unwrap();
    assert_eq!(count_in_order(&log), 20_000);
    assert!(log.contains("\nError: \"main has an error\"\n"));
}

/// At this speed, the socket doesn't report any room for seconds.
#[test]
#[ignore = "takes long: the reader is very slow"]
fn a_very_slow_reader_of_a_socket_does_not_count_as_stalled_at_the_exit() {
    let (mut process, reader) = start(Channel::socket(), "text");
    let log = read(reader, Duration::from_millis(600));
    burst(&process, 600);
    process.write("return\n").unwrap();
    assert!(process.wait_within(3 * TIMEOUT).success());
    assert_eq!(count_in_order(&log.join().unwrap()), 600);
}

#[test]
#[ignore = "waits 5 s for a slow reader"]
fn after_a_signal_a_slow_reader_only_delays_the_exit_briefly() {
    let (mut process, reader) = start(Channel::pipe(), "text");
    let _log = read(reader, Duration::from_millis(200));
    burst(&process, 20_000);
    process.signal(Signal::TERM);
    assert!(process.wait_within(Duration::from_secs(9)).success());
}
