//! `Receiver`: a process that takes the casts of servers, and passes them to the clients of its node.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;

use noex_core::mailbox::{Incoming, Info};
use noex_core::process::{self, SpawnOptions};
use noex_core::{CallError, ExitReason, LocalNode, Pid};
use parking_lot::Mutex;

use super::backlog::Backlog;
use super::receivers::Receivers;
use super::routes::Routes;
use crate::connections::ClientId;
use crate::connections::local_push::LocalPush;
use crate::connections::message::{Occasion, PROTOCOL};

pub(super) struct Receiver {
    pid: Pid,
    pub(super) routes: Mutex<Routes>,
}

/// A client's end of one attempt to connect. Dropping it leaves the server.
pub(super) struct Reader {
    receiver: Arc<Receiver>,
    number: u64,
    pub(super) backlog: Arc<Backlog>,
}

/// Cuts all connections when the process ends, also if it is killed.
struct Running(Arc<Receiver>);

impl Receiver {
    pub(super) fn start(node: &LocalNode) -> Arc<Self> {
        let mut started = None;
        node.spawn(SpawnOptions::default(), |mailbox| {
            let pid = mailbox.pid();
            node.trap_exit(pid, true);
            let usage = Arc::clone(&Receivers::of(node).usage);
            let receiver = started.insert(Arc::new(Self {
                pid,
                routes: Mutex::new(Routes::new(node, pid, usage)),
            }));
            Running(Arc::clone(receiver)).run(mailbox)
        });
        started.expect("`spawn` runs its closure")
    }

    pub(super) fn add_reader(self: &Arc<Self>, occasion: Occasion) -> Result<Reader, CallError> {
        let (number, backlog) = self.routes.lock().add(occasion).ok_or(CallError::NoNode)?;
        Ok(Reader {
            receiver: Arc::clone(self),
            number,
            backlog,
        })
    }
}

impl Running {
    async fn run(self, mut mailbox: process::Receiver<()>) -> ExitReason {
        let routes = &self.0.routes;
        let receivers = Receivers::of(mailbox.node());
        let limit = (mailbox.node().router().memory_budget() / 4).clamp(16 << 20, 64 << 20);
        loop {
            let mut next = pin!(mailbox.recv());
            let incoming = poll_fn(|cx| {
                let polled = next.as_mut().poll(cx);
                if polled.is_pending() {
                    routes.lock().flush();
                }
                receivers.enforce(limit);
                polled
            });

            match incoming.await {
                Incoming::Encoded(inbound) => {
                    if inbound.protocol() == PROTOCOL
                        && let Some(server) = inbound.from()
                    {
                        match inbound.decode() {
                            Ok((number, push)) => routes.lock().handle_push(server, number, push),
                            Err(_) => routes.lock().cut(server),
                        }
                    }
                }
                Incoming::Info(info) => match *info {
                    Info::Other(posted) => {
                        if let Ok(local) = posted.downcast::<LocalPush>() {
                            let (server, number, push) = local.take();
                            routes.lock().handle_push(server, number, push);
                        }
                    }
                    Info::Exit(exit) => routes.lock().cut(exit.from),
                    Info::Down(down) => routes.lock().handle_down(&down),
                    Info::Stop(reason) => return reason,
                    _ => {}
                },
                Incoming::Message(()) => {}
            }
        }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.0.routes.lock().stop();
    }
}

impl Reader {
    pub(super) fn id(&self) -> ClientId {
        ClientId(self.receiver.pid, self.number)
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        self.receiver.routes.lock().remove(self.number);
    }
}
