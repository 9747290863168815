//! `TamperingProxy`: a man in the middle, which records, repeats and changes messages.

use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

/// How many bytes a client sends before its first message.
const PREAMBLE_SIZE: usize = 5;

/// Forwards the connections of nodes to a server, message by message.
#[derive(Debug)]
pub struct TamperingProxy {
    /// The address at which it listens.
    pub address: SocketAddr,
    server: Arc<Mutex<SocketAddr>>,
    connections: Connections,
}

/// All connections, in the order in which they were opened.
type Connections = Arc<Mutex<Vec<Arc<Connection>>>>;

/// How to tamper with a message or record of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// Change one bit.
    Flip,
    /// Send it after the one that follows it.
    Swap,
    /// Send it twice.
    Repeat,
    /// Send it back to its sender.
    Reflect,
    /// Send half of it, and close the connection normally.
    Truncate,
}

/// The sender of the message to tamper with.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Side {
    /// The node that has dialled.
    Client,
    /// The node that was dialled.
    Server,
}

/// The recorded bytes and the state of one connection.
#[derive(Debug, Default)]
struct Connection {
    from_client: Mutex<Vec<u8>>,
    from_server: Mutex<Vec<u8>>,
    /// How many of the two directions have ended.
    ended: AtomicUsize,
    tampering: Mutex<Option<Tampering>>,
}

/// Which message or record to tamper with, and how.
#[derive(Debug)]
struct Tampering {
    sender: Side,
    /// It is counted from 0. `None` is the next message or record.
    number: Option<usize>,
    fault: Fault,
}

impl TamperingProxy {
    /// Starts a proxy that only forwards and records.
    pub fn start(server: SocketAddr) -> Self {
        Self::listen(server, None)
    }

    /// Starts a proxy that tampers with the message of this number on the first connection.
    pub fn start_with(server: SocketAddr, sender: Side, number: usize, fault: Fault) -> Self {
        let tampering = Tampering {
            sender,
            number: Some(number),
            fault,
        };
        Self::listen(server, Some(tampering))
    }

    fn listen(server: SocketAddr, mut tampering: Option<Tampering>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let connections = Connections::default();
        let accepted = Arc::clone(&connections);
        let server = Arc::new(Mutex::new(server));
        let target = Arc::clone(&server);

        // The thread accepts connections until the test's process ends.
        std::thread::spawn(move || {
            for client in listener.incoming().map_while(Result::ok) {
                let server = *target.lock().unwrap();
                let connection = Arc::new(Connection {
                    tampering: Mutex::new(tampering.take()),
                    ..Connection::default()
                });
                accepted.lock().unwrap().push(Arc::clone(&connection));
                forward(client, server, &connection);
            }
        });

        Self {
            address,
            server,
            connections,
        }
    }

    /// Forwards new connections to this server from now on.
    pub fn set_server(&self, server: SocketAddr) {
        *self.server.lock().unwrap() = server;
    }

    /// Returns how many connections there have been.
    pub fn connection_count(&self) -> usize {
        self.connections.lock().unwrap().len()
    }

    /// Tampers with the next message or record on the last connection.
    pub fn inject(&self, sender: Side, fault: Fault) {
        let connections = self.connections.lock().unwrap();
        let last = connections.last().expect("the client has dialled");
        *last.tampering.lock().unwrap() = Some(Tampering {
            sender,
            number: None,
            fault,
        });
    }

    /// Returns `true` if the message to tamper with on the last connection has arrived.
    pub fn has_injected(&self) -> bool {
        let connections = self.connections.lock().unwrap();
        let last = connections.last().expect("the client has dialled");
        last.tampering.lock().unwrap().is_none()
    }

    /// Returns how many connections have ended in both directions.
    pub fn ended(&self) -> usize {
        let connections = self.connections.lock().unwrap();
        let both = |connection: &&Arc<Connection>| connection.ended.load(Ordering::SeqCst) == 2;
        connections.iter().filter(both).count()
    }

    /// Returns what the client has sent on each connection.
    pub fn bytes_from_clients(&self) -> Vec<Vec<u8>> {
        self.recorded(|connection| &connection.from_client)
    }

    /// Returns what the server has sent on each connection.
    pub fn bytes_from_server(&self) -> Vec<Vec<u8>> {
        self.recorded(|connection| &connection.from_server)
    }

    fn recorded(&self, which: impl Fn(&Connection) -> &Mutex<Vec<u8>>) -> Vec<Vec<u8>> {
        let connections = self.connections.lock().unwrap();
        connections
            .iter()
            .map(|connection| which(connection).lock().unwrap().clone())
            .collect()
    }
}

fn forward(client: TcpStream, server: SocketAddr, connection: &Arc<Connection>) {
    let server = TcpStream::connect(server).unwrap();
    let both = |stream: &TcpStream| stream.try_clone().unwrap();
    for (sender, from, to) in [
        (Side::Client, both(&client), both(&server)),
        (Side::Server, server, client),
    ] {
        let connection = Arc::clone(connection);
        std::thread::spawn(move || {
            // It does not matter whether a stream ends within a message or after one.
            let _ended = forward_messages(sender, &from, &to, &connection);
            // The other end may have closed the connection already.
            let _already_closed = to.shutdown(Shutdown::Write);
            connection.ended.fetch_add(1, Ordering::SeqCst);
        });
    }
}

/// Forwards message after message until the stream ends.
fn forward_messages(
    sender: Side,
    from: &TcpStream,
    mut to: &TcpStream,
    connection: &Connection,
) -> io::Result<()> {
    let read = |size| connection.read(sender, from, size);
    let message = || -> io::Result<Vec<u8>> {
        let length = read(2)?;
        let size = u16::from_be_bytes([length[0], length[1]]);
        Ok([length, read(size.into())?].concat())
    };

    if sender == Side::Client {
        to.write_all(&read(PREAMBLE_SIZE)?)?;
    }
    for number in 0.. {
        let mut bytes = message()?;
        match connection.take_fault(sender, number) {
            None => to.write_all(&bytes)?,
            Some(Fault::Flip) => {
                let middle = bytes.len() / 2;
                bytes[middle] ^= 1;
                to.write_all(&bytes)?;
            }
            Some(Fault::Swap) => to.write_all(&[message()?, bytes].concat())?,
            Some(Fault::Repeat) => to.write_all(&[&bytes[..], &bytes].concat())?,
            Some(Fault::Reflect) => {
                let mut back = from;
                back.write_all(&bytes)?;
            }
            Some(Fault::Truncate) => return to.write_all(&bytes[..bytes.len() / 2]),
        }
    }
    Ok(())
}

impl Connection {
    /// Reads this many bytes, and records them.
    fn read(&self, sender: Side, mut from: &TcpStream, size: usize) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; size];
        from.read_exact(&mut bytes)?;
        let recorded = match sender {
            Side::Client => &self.from_client,
            Side::Server => &self.from_server,
        };
        recorded.lock().unwrap().extend_from_slice(&bytes);
        Ok(bytes)
    }

    fn take_fault(&self, sender: Side, number: usize) -> Option<Fault> {
        let is_meant = |tampering: &mut Tampering| {
            tampering.sender == sender && tampering.number.is_none_or(|wanted| wanted == number)
        };
        let tampering = self.tampering.lock().unwrap().take_if(is_meant)?;
        Some(tampering.fault)
    }
}
