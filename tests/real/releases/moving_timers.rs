//! Servers with pending timers that move to and from nodes of the latest release. The program is
//! `tests/releases/node/bells.rs`.

use noex_testkit::{Process, eventually_within, free_port};

use super::program::{Program, Release};
use crate::placement::nested::{TIMEOUT, node, run};

/// Sets a timer in both bells, and returns their numbers, which their states count.
fn set(host: &Process) -> String {
    host.write("set\n").unwrap();
    loop {
        let line = host.read_line(TIMEOUT).unwrap();
        if let Some(numbers) = line.strip_prefix("set ") {
            return numbers.to_owned();
        }
    }
}

fn rings(host: &Process, number: u32) -> usize {
    let ring = format!("Bell rings {number}");
    host.output().lines_with(&[&ring]).len()
}

#[tokio::test]
#[ignore = "takes long, and needs the latest release: `scripts/releases.sh node`"]
async fn contract_c101_a_pending_timer_costs_no_state_in_a_move_to_or_from_the_latest_release() {
    let old = Release::latest().program().path;
    let new = Program::current().path;

    for (from, to) in [(&old, &new), (&new, &old), (&new, &new)] {
        let port = free_port();
        let mut first = run(&node(from, "first", "bells").port(port));
        assert_eq!(set(&first), "1 1");
        let second = node(to, "second", "bells")
            .seed_ports([port])
            .variable("NOEX_JOIN_TIMEOUT", "60s");
        let second = run(&second);
        assert!(first.terminate(TIMEOUT).await.success());

        // The first timers are due before these.
        assert_eq!(set(&second), "2 2");
        eventually_within(TIMEOUT, "both bells ring", async || rings(&second, 2) == 2).await;
        if from == to {
            assert_eq!(rings(&first, 1) + rings(&second, 1), 2);
        } else {
            // As between two nodes of that release, the timers stay behind.
            assert_eq!(rings(&second, 1), 0);
        }
        assert_eq!(second.log().lines_with(&["state_lost"]), [""; 0]);
    }
}
