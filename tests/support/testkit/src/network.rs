//! `Network`: hosts with a namespace each, joined by a bridge that can drop frames.

use std::time::Instant;

use crate::namespace::Namespace;

/// A network of hosts, which are counted from 0. Needs Linux, root and `nft`.
#[derive(Debug)]
pub struct Network {
    bridge: Namespace,
    hosts: Vec<Namespace>,
}

/// When rules have changed: at some time between two instants.
#[derive(Debug, Clone, Copy)]
pub struct Change {
    /// The old rules applied until at least this instant.
    pub began: Instant,
    /// The new rules applied at this instant.
    pub complete: Instant,
}

/// Returns the IP address of a host of a [`Network`].
pub fn host_address(host: usize) -> String {
    format!("10.77.0.{}", host + 1)
}

impl Network {
    /// Creates a network of `size` hosts.
    pub fn create(size: usize) -> Self {
        let bridge = Namespace::create();
        bridge.run("ip link add br0 type bridge; ip link set br0 up");
        let mut hosts = Vec::new();
        for number in 0..size {
            let host = Namespace::create();
            bridge.run(&format!(
                "ip link add port{number} type veth peer name eth0 netns {}
                 ip link set port{number} master br0 up",
                host.pid()
            ));
            host.run(&format!(
                "ip address add {}/24 dev eth0; ip link set eth0 up",
                host_address(number)
            ));
            hosts.push(host);
        }
        let network = Self { bridge, hosts };
        network.set_bridge_rules(&[]);
        network
    }

    /// Returns the namespace of a host.
    pub fn host(&self, host: usize) -> &Namespace {
        &self.hosts[host]
    }

    /// Replaces the rules for frames on the bridge, which are written in the syntax of nftables.
    /// All rules change in one step.
    pub fn set_bridge_rules(&self, rules: &[String]) -> Change {
        let began = Instant::now();
        self.bridge.set_rules("bridge", "forward", rules);
        let complete = Instant::now();
        Change { began, complete }
    }

    /// Replaces the rules for packets that arrive at the host, in the syntax of nftables.
    pub fn set_input_rules(&self, host: usize, rules: &[String]) {
        self.hosts[host].set_rules("ip", "input", rules);
    }

    /// Returns the open connections of the host. Each is an nftables expression that matches the
    /// incoming packets of the connection.
    pub fn connections(&self, host: usize) -> Vec<String> {
        let path = format!("/proc/{}/net/tcp", self.hosts[host].pid());
        let table = std::fs::read_to_string(path).expect("the host is there");
        table.lines().skip(1).filter_map(connection).collect()
    }
}

/// Parses a line of `/proc/net/tcp`, if it describes an established connection.
fn connection(line: &str) -> Option<String> {
    const ESTABLISHED: &str = "01";
    let words: Vec<&str> = line.split_whitespace().collect();
    let &[_, local, remote, ESTABLISHED, ..] = &words[..] else {
        return None;
    };
    Some(format!(
        "tcp sport {} tcp dport {}",
        port(remote)?,
        port(local)?
    ))
}

fn port(addr: &str) -> Option<u16> {
    let (_, port) = addr.split_once(':')?;
    u16::from_str_radix(port, 16).ok()
}
