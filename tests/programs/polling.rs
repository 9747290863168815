//! A program with linked children that are in a long poll. Its argument is the kind of the children.

use std::error::Error;

use noex::prelude::*;

struct Parent;

#[noex::server]
impl Parent {
    const fn init() -> Self {
        Self
    }
}

struct Poller;

#[noex::server]
impl Poller {
    fn init(cx: &mut Context<Self>) -> Self {
        cx.trap_exit(true);
        Self
    }

    #[cast]
    async fn poll(&self) {
        std::future::pending::<()>().await;
    }
}

struct BlockingPoller;

#[noex::server(blocking)]
impl BlockingPoller {
    const fn init() -> Self {
        Self
    }

    #[cast]
    fn poll(&self) {
        println!("polling");
        loop {
            std::thread::park();
        }
    }
}

#[noex::main(worker_threads = 2)]
pub(crate) async fn main() -> Result<(), Box<dyn Error>> {
    let kind = std::env::args().nth(1).ok_or("an argument is needed")?;
    let node = Node::current().ok_or("a main has a node")?;
    let mut parent = Parent::start(()).await?.pid();

    if kind == "blocking" {
        let child = BlockingPoller::start(()).link_with(parent).await?;
        node.local().trap_exit(child.pid(), true);
        child.poll()?;
    } else {
        let generations = if kind == "generations" { 3 } else { 1 };
        for _ in 0..generations {
            let child = Poller::start(()).link_with(parent).await?;
            child.poll()?;
            parent = child.pid();
        }
        println!("polling");
    }

    if kind != "return" {
        shutdown_signal().await;
    }
    Ok(())
}
