//! ractor 0.16, default features. Its mailbox is unbounded. A call has a time-out, and the handler
//! skips it if the caller has left, as the documentation of `call_t!` advises.

use std::time::Duration;

use harness::{Overload, overload_main, work};
use ractor::rpc::CallResult;
use ractor::{Actor, ActorProcessingErr, ActorRef, RpcReplyPort};

struct Worker;
struct Work(RpcReplyPort<()>);

// With the feature `cluster`, ractor does not implement this for all types.
#[cfg(feature = "remote")]
impl ractor::Message for Work {}

impl Actor for Worker {
    type Msg = Work;
    type State = ();
    type Arguments = ();

    async fn pre_start(&self, _: ActorRef<Work>, (): ()) -> Result<(), ActorProcessingErr> {
        Ok(())
    }

    async fn handle(
        &self,
        _: ActorRef<Work>,
        Work(reply): Work,
        (): &mut (),
    ) -> Result<(), ActorProcessingErr> {
        if !reply.is_closed() {
            work();
            let _ = reply.send(());
        }
        Ok(())
    }
}

struct Peer(ActorRef<Work>);

impl Overload for Peer {
    const NAME: &'static str = "ractor";

    async fn start() -> Self {
        Self(Actor::spawn(None, Worker, ()).await.expect("it starts").0)
    }

    async fn call(&self, timeout: Duration) -> bool {
        let result = self.0.call(Work, Some(timeout)).await;
        matches!(result, Ok(CallResult::Success(())))
    }
}

fn main() {
    overload_main::<Peer>();
}
