//! A node with a printer, which gets a bad message and then a good one. `TEST_PRINTER` is the cast
//! of the bad one, or `none` for no messages at all.

use std::env::var;
use std::error::Error;
use std::future::pending;

use noex::prelude::*;
use test_stores::crashing::crash;

#[noex::main(worker_threads = 2)]
pub(crate) async fn main() -> Result<(), Box<dyn Error>> {
    // Standard input is closed when the test ends, even if it is killed.
    std::thread::spawn(|| {
        drop(std::io::copy(&mut std::io::stdin(), &mut std::io::sink()));
        crash();
    });
    Printer::host(()).await?;
    let cast = var("TEST_PRINTER")?;
    if cast != "none" {
        Printer::of(0).order(cast == "burn").await?;
    }
    shutdown_signal().await;
    Ok(())
}

#[derive(Serialize, Deserialize)]
struct Printer {
    pages: u64,
}

#[noex::server(entity, durable, protocol = "printer")]
impl Printer {
    const fn init(_key: u64) -> Self {
        Self { pages: 0 }
    }

    #[call]
    fn order(&self, burns: bool, cx: &mut Context<Self>) {
        if burns {
            cx.deliver(Self::of(1)).burn();
        } else {
            cx.deliver(Self::of(1)).jam();
        }
        cx.deliver(Self::of(1)).print();
    }

    #[cast]
    fn burn(&self) {
        crash();
    }

    #[cast]
    async fn jam(&mut self) {
        self.pages += 100;
        println!("jammed");
        pending::<()>().await;
    }

    #[cast]
    fn print(&mut self) {
        self.pages += 1;
        println!("{} printed", self.pages);
    }
}
