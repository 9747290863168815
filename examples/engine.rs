//! A consensus engine that is generic over its chain, in one program and without serde.
//!
//! ```text
//!   voters ──► Adapted<Vote> ──► Engine ── decided, then build ──► Host
//!                                  └── owns the host, and stops it
//! ```
//!
//! It shows local generic messages, an owned child, and calls that keep their order with casts.
//! Run it with `cargo run --example engine`.

use std::error::Error;
use std::sync::Arc;

use noex::gen_server::{Adapted, CallLocal, LocalMessage, LocalReplyTo};
use noex::prelude::*;
use tokio::sync::mpsc;

const QUORUM: usize = 3;

/// What the engine knows about an application. None of its types has to be serializable.
trait Chain: Send + 'static {
    type Block: Clone + Send + Sync;

    fn build(&self) -> Self::Block;
    fn append(&mut self, block: Self::Block);
}

/// Runs the application's code, so that a slow block doesn't hold up the engine.
struct Host<C: Chain>(C);

#[derive(LocalMessage)]
struct Build<C: Chain>(LocalReplyTo<C::Block>);

#[derive(LocalMessage)]
struct Decided<C: Chain>(C::Block);

impl<C: Chain> GenServer for Host<C> {
    type Args = C;
    type Call = Build<C>;
    type Cast = Decided<C>;

    async fn init(chain: C, _cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        Ok(Self(chain))
    }

    async fn handle_call(&mut self, Build(reply): Build<C>, _cx: &mut Context<Self>) -> Flow {
        reply.send(self.0.build());
        Flow::Continue
    }

    async fn handle_cast(&mut self, Decided(block): Decided<C>, _cx: &mut Context<Self>) -> Flow {
        self.0.append(block);
        Flow::Continue
    }

    async fn terminate(&mut self, _reason: &ExitReason, _cx: &mut Context<Self>) {
        println!("the host has stopped");
    }
}

/// A voter only knows this type, and not the engine.
struct Vote<B>(B);

#[derive(LocalMessage)]
enum Step<C: Chain> {
    Built(Result<C::Block, CallError>),
    Vote(Vote<C::Block>),
}

struct Engine<C: Chain> {
    host: ServerRef<Host<C>>,
    proposals: mpsc::Sender<C::Block>,
    votes: usize,
}

impl<C: Chain> Engine<C> {
    /// Asks for the next block without waiting. The call is queued behind the last decision.
    fn propose(&self, cx: &Context<Self>) {
        let block = self.host.call_local(Build).enqueue();
        cx.cast_when(async { Step::Built(block.await) });
    }

    fn step(&mut self, step: Step<C>, cx: &Context<Self>) -> Result<(), ExitReason> {
        match step {
            Step::Built(block) => self.proposals.try_send(block?).map_err(ExitReason::error)?,
            Step::Vote(Vote(block)) => {
                self.votes += 1;
                if self.votes == QUORUM {
                    self.votes = 0;
                    self.host.cast(Decided(block))?;
                    self.propose(cx);
                }
            }
        }
        Ok(())
    }
}

impl<C: Chain> GenServer for Engine<C> {
    type Args = (C, mpsc::Sender<C::Block>);
    type Call = ();
    type Cast = Step<C>;

    async fn init(
        (chain, proposals): Self::Args,
        cx: &mut Context<Self>,
    ) -> Result<Self, ExitReason> {
        let host = Host::start(chain).owned_by(cx.pid()).await?;
        let engine = Self {
            host,
            proposals,
            votes: 0,
        };
        engine.propose(cx);
        Ok(engine)
    }

    async fn handle_call(&mut self, (): (), _cx: &mut Context<Self>) -> Flow {
        Flow::Continue
    }

    async fn handle_cast(&mut self, step: Step<C>, cx: &mut Context<Self>) -> Flow {
        let outcome = self.step(step, cx);
        cx.stop_on_error(outcome)
    }
}

struct Ledger(Vec<Arc<Page>>);

struct Page {
    height: usize,
}

impl Chain for Ledger {
    type Block = Arc<Page>;

    fn build(&self) -> Arc<Page> {
        Arc::new(Page {
            height: self.0.len() + 1,
        })
    }

    fn append(&mut self, page: Arc<Page>) {
        println!("decided block {}", page.height);
        self.0.push(page);
    }
}

#[noex::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let (proposals, mut proposed) = mpsc::channel(1);
    let engine = Engine::start((Ledger(Vec::new()), proposals)).await?;
    let votes = Adapted::new(engine.clone(), Step::Vote);

    for _ in 0..3 {
        let block = proposed.recv().await.ok_or("the engine has failed")?;
        for _ in 0..QUORUM {
            votes.cast_wait(Vote(Arc::clone(&block))).await?;
        }
    }

    // The host handles the last decision, and has stopped when this returns.
    engine.stop().await?;
    println!("the engine has stopped");
    Ok(())
}
