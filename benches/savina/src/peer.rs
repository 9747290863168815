//! What a framework supplies.

use crate::{Reporter, banking, big, chameneos, fork_join, philosophers};

/// The programs in one framework. The module of each one describes its messages.
///
/// A method starts the actors and sends the first messages. Its result is kept until all actors
/// have reported, because some frameworks stop an actor when its last reference is dropped.
pub trait Savina: 'static {
    const NAME: &'static str;

    fn counting(increments: u64, reporter: Reporter) -> impl Future<Output = impl Send> + Send;
    fn fork_join(
        workers: Vec<fork_join::Worker>,
        rounds: u64,
    ) -> impl Future<Output = impl Send> + Send;
    fn big(members: Vec<big::Member>) -> impl Future<Output = impl Send> + Send;
    fn chameneos(
        creatures: Vec<chameneos::Creature>,
        meetings: u64,
    ) -> impl Future<Output = impl Send> + Send;
    fn banking(
        accounts: Vec<banking::Account>,
        teller: banking::Teller,
    ) -> impl Future<Output = impl Send> + Send;
    fn philosophers(
        philosophers: Vec<philosophers::Philosopher>,
        table: philosophers::Table,
    ) -> impl Future<Output = impl Send> + Send;

    /// Runs `work` as a task, on two threads (`mt2`) or on one (`ct`).
    fn block_on(runtime: &str, work: impl Future<Output = ()> + Send + 'static) {
        let runtime = harness::tokio_rt(runtime);
        let task = runtime.spawn(work);
        runtime.block_on(task).expect("the program ends");
        runtime.shutdown_background();
    }
}

/// Yields after every 1,024th message. A sender that never waits would block the actors on its
/// own thread.
pub async fn yield_now_and_then(sent: u64) {
    if sent.is_multiple_of(1_024) {
        tokio::task::yield_now().await;
    }
}
