//! The example `chat`.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;

use rustix::process::Signal;

use crate::examples::support::{Example, cluster, poll};

#[test]
fn a_room_continues_without_the_users_of_a_killed_node() {
    let nodes = cluster("chat", &["a", "b", "c"]);
    let mut ann = User::connect(&nodes[0], "ann");
    let mut bob = User::connect(&nodes[1], "bob");
    let mut cyd = User::connect(&nodes[2], "cyd");
    ann.wait_for_names("ann, bob, cyd");
    ann.say("hello");
    assert_eq!(bob.next("<"), "<ann> hello");
    assert_eq!(cyd.next("<"), "<ann> hello");

    nodes[0].signal(Signal::KILL);
    bob.wait_for_names("bob, cyd");
    bob.say("still here");
    assert_eq!(cyd.next("<"), "<bob> still here");

    bob.say("/join garden");
    cyd.next("* bob left");
    bob.wait_for_names("bob");
    cyd.wait_for_names("cyd");
}

#[test]
fn long_lines_are_split_and_control_characters_are_removed() {
    let nodes = cluster("chat", &["a"]);
    let mut ann = User::connect(&nodes[0], "ann\r");
    let long = "x".repeat(1_024);
    ann.say(&format!("{long}\x1b[2J"));
    assert_eq!(ann.next("<"), format!("<ann> {long}"));
    assert_eq!(ann.next("<"), "<ann> [2J");
}

struct User(BufReader<TcpStream>);

impl User {
    fn connect(node: &Example, name: &str) -> Self {
        let mut user = Self(BufReader::new(node.connect()));
        user.say(name);
        user
    }

    fn say(&mut self, line: &str) {
        writeln!(self.0.get_mut(), "{line}").expect("it reads");
    }

    /// Returns the next line that begins with `prefix`.
    fn next(&mut self, prefix: &str) -> String {
        let mut lines = (&mut self.0).lines().map_while(Result::ok);
        let line = lines.find(|line| line.starts_with(prefix));
        line.expect("the line arrives")
    }

    fn wait_for_names(&mut self, names: &str) {
        poll(|| {
            self.say("/who");
            (self.next("* here") == format!("* here: {names}")).then_some(())
        });
    }
}
