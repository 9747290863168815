// A hand-written server with local messages, for the guide.

use anyhow::Context as _;
use noex::gen_server::{CallLocal, LocalMessage, LocalReplyTo};
use noex::prelude::*;

/// Lends values of any type, such as connections.
struct Shelf<T>(Vec<T>);

#[derive(LocalMessage)]
enum ShelfCall<T: Send + 'static> {
    Take { reply: LocalReplyTo<anyhow::Result<T>> },
    Count { reply: ReplyTo<usize> },
}

#[derive(LocalMessage)]
struct Put<T>(T);

impl<T: Send + 'static> GenServer for Shelf<T> {
    type Args = ();
    type Call = ShelfCall<T>;
    type Cast = Put<T>;

    async fn init((): (), _cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        Ok(Self(Vec::new()))
    }

    async fn handle_call(&mut self, call: ShelfCall<T>, _cx: &mut Context<Self>) -> Flow {
        match call {
            ShelfCall::Take { reply } => reply.send(self.0.pop().context("the shelf is empty")),
            ShelfCall::Count { reply } => reply.send(self.0.len()),
        }
        Flow::Continue
    }

    async fn handle_cast(&mut self, Put(value): Put<T>, _cx: &mut Context<Self>) -> Flow {
        self.0.push(value);
        Flow::Continue
    }
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let _node = Node::start_local().await;
    let shelf = Shelf::<Box<dyn FnOnce() -> u32 + Send>>::start(()).await?;
    shelf.cast(Put(Box::new(|| 42))).map_err(noex::CastError::without_message)?;

    let work = shelf.call_local(|reply| ShelfCall::Take { reply }).await??;
    assert_eq!(work(), 42);
    assert_eq!(shelf.call(|reply| ShelfCall::Count { reply }).await?, 0);
    Ok(())
}
