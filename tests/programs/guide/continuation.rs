// A hand-written server that initializes in the background, for the guide.

use std::any::Any;

use noex::prelude::*;

struct Cache(Vec<u64>);

struct Load;

impl GenServer for Cache {
    type Args = ();
    type Call = ReplyTo<usize>;
    type Cast = ();

    async fn init((): (), cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        cx.continue_with(Load);
        Ok(Self(Vec::new()))
    }

    async fn handle_continue(&mut self, step: Box<dyn Any + Send>, _: &mut Context<Self>) -> Flow {
        if step.is::<Load>() {
            self.0.extend(0..1_000);
        }
        Flow::Continue
    }

    async fn handle_call(&mut self, reply: ReplyTo<usize>, _cx: &mut Context<Self>) -> Flow {
        reply.send(self.0.len());
        Flow::Continue
    }

    async fn terminate(&mut self, reason: &ExitReason, _cx: &mut Context<Self>) {
        println!("saving {} entries: {reason}", self.0.len());
    }

    fn describe(&self) -> Option<String> {
        Some(format!("{} entries", self.0.len()))
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let _node = Node::start_local().await;
    let cache = ChildSpec::new("cache", || Cache::start(()).name("cache"));
    let supervisor = Supervisor::builder().child(cache).start().await?;
    assert_eq!(Cache::call("cache", |reply| reply).await?, 1_000);
    supervisor.stop().await?; // prints "saving 1000 entries: shutdown"
    Ok(())
}
