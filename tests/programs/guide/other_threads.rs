// A node in a program whose `main` is not async, for the guide.

use noex::prelude::*;

struct Score(u64);

#[noex::server]
impl Score {
    fn init() -> Self {
        Self(0)
    }

    #[cast]
    fn add(&mut self, points: u64) {
        self.0 += points;
    }

    #[call]
    fn get(&self) -> u64 {
        self.0
    }
}

fn main() -> anyhow::Result<()> {
    let runtime = tokio::runtime::Runtime::new()?; // its threads run the servers
    let node = Node::start_local_on(runtime.handle());
    node.set_default()?;
    runtime.block_on(async { Score::start(()).name("score").await })?;

    let result = run_game(); // your program

    runtime.block_on(node.stop());
    result
}

fn run_game() -> anyhow::Result<()> {
    Score::at("score").add(10)?;
    let points = noex::blocking::call(Score::at("score"), ScoreCall::Get)?;
    assert_eq!(points, 10);
    Ok(())
}
