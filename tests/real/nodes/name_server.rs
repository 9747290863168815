//! `NameServer`: a DNS server with answers that the test can change.

use std::net::{IpAddr, UdpSocket};
use std::sync::mpsc::channel;
use std::sync::{Arc, Mutex};

use noex_testkit::Namespace;
use simple_dns::rdata::RData;
use simple_dns::{CLASS, Packet, PacketFlag, QTYPE, RCODE, ResourceRecord, TYPE};

use crate::nodes::namespace::NAME_SERVER;

/// A DNS server. It runs until the test's process ends.
pub(crate) struct NameServer {
    zone: Arc<Mutex<Zone>>,
}

#[derive(Default)]
struct Zone {
    /// Names with one of their addresses each. Other names do not exist.
    records: Vec<(String, IpAddr)>,
    /// How many times IPv4 and IPv6 addresses were requested.
    asked: [usize; 2],
}

impl NameServer {
    /// The name for tests that need only one.
    pub(crate) const NAME: &str = "nodes.test";

    /// Starts a server in the namespace, at the address that the resolver uses.
    pub(crate) fn start(namespace: &Arc<Namespace>) -> Self {
        Self::start_at(namespace, NAME_SERVER.to_owned())
    }

    /// Starts a server in the namespace, at this address.
    pub(crate) fn start_at(namespace: &Arc<Namespace>, addr: String) -> Self {
        let zone = Arc::<Mutex<Zone>>::default();
        let served = Arc::clone(&zone);
        let namespace = Arc::clone(namespace);
        let (ready, is_ready) = channel();
        std::thread::spawn(move || {
            namespace.enter();
            let socket = UdpSocket::bind(addr).unwrap();
            drop(namespace);
            ready.send(()).unwrap();
            serve(&socket, &served);
        });
        is_ready.recv().expect("it serves");
        Self { zone }
    }

    /// Sets the addresses of [`Self::NAME`].
    pub(crate) fn set(&self, addresses: &[&str]) {
        let record = |address: &&str| (Self::NAME.to_owned(), address.parse().unwrap());
        self.set_records(addresses.iter().map(record).collect());
    }

    /// Replaces all names and their addresses.
    pub(crate) fn set_records(&self, records: Vec<(String, IpAddr)>) {
        self.zone.lock().unwrap().records = records;
    }

    /// Returns how many times IPv4 and IPv6 addresses were requested so far.
    pub(crate) fn asked(&self) -> [usize; 2] {
        self.zone.lock().unwrap().asked
    }
}

fn serve(socket: &UdpSocket, zone: &Mutex<Zone>) {
    let mut buffer = [0; 1_500];
    while let Ok((length, from)) = socket.recv_from(&mut buffer) {
        let Ok(query) = Packet::parse(&buffer[..length]) else {
            continue;
        };
        let answer = answer(query, &mut zone.lock().unwrap());
        // If the answer gets lost, the resolver asks again.
        drop(socket.send_to(&answer, from));
    }
}

fn answer(query: Packet<'_>, zone: &mut Zone) -> Vec<u8> {
    let mut reply = Packet::new_reply(query.id());
    reply.set_flags(PacketFlag::RECURSION_DESIRED | PacketFlag::RECURSION_AVAILABLE);
    reply.questions = query.questions;
    let questions = reply.questions.clone();
    for question in &questions {
        let kind = question.qtype;
        zone.asked[0] += usize::from(kind == QTYPE::TYPE(TYPE::A));
        zone.asked[1] += usize::from(kind == QTYPE::TYPE(TYPE::AAAA));
        let mut records = zone.records.clone();
        records.retain(|(name, _)| *name == question.qname.to_string());
        if records.is_empty() {
            *reply.rcode_mut() = RCODE::NameError;
            continue;
        }
        for (_, address) in records {
            let data = match address {
                IpAddr::V4(address) => RData::A(address.into()),
                IpAddr::V6(address) => RData::AAAA(address.into()),
            };
            let record = ResourceRecord::new(question.qname.clone(), CLASS::IN, 0, data);
            if record.match_qtype(kind) {
                reply.answers.push(record);
            }
        }
    }
    reply.build_bytes_vec().expect("it fits a packet")
}
