// A child that reports to a parent that is stopping, for the guide.

use noex::prelude::*;

struct Worker(ServerRef<Boss>);

#[noex::server]
impl Worker {
    fn init(boss: ServerRef<Boss>) -> Self {
        Self(boss)
    }

    #[cast]
    fn work(&self, item: u32) {
        if self.0.done(item).is_err() {
            println!("item {item} is done, but the boss is stopping");
        }
    }
}

struct Boss;

#[noex::server]
impl Boss {
    async fn init(cx: &mut Context<Self>) -> Result<Self, StartError> {
        Worker::start(cx.this()).name("worker").owned_by(cx.pid()).await?;
        Ok(Self)
    }

    #[cast]
    fn done(&self, item: u32) {
        println!("item {item} is done");
    }
}

#[noex::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let boss = Boss::start(()).await?;
    for item in 0..100 {
        Worker::at("worker").work(item)?;
    }
    boss.stop().await?; // returns after the worker has handled all items
    Ok(())
}
