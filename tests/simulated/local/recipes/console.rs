//! The blocking server of `slow-work.md`.

use std::io::{self, Stdout, Write};

use noex::blocking::OnThread;
use noex::prelude::*;

struct Console(Stdout);

#[noex::server(blocking)]
impl Console {
    fn init() -> Self {
        Self(io::stdout())
    }

    #[cast]
    fn print(&mut self, line: String) -> io::Result<()> {
        writeln!(self.0, "{line}") // blocks while a pipe is full
    }
}

async fn open() -> Result<ServerRef<OnThread<Console>>, StartError> {
    Console::start(()).await
}

#[tokio::test]
async fn other_threads_can_print_while_the_console_runs() {
    let _node = Node::start_local().await;
    let console = open().await.unwrap();
    console.print(String::new()).unwrap();
    // In a test, `println!` does not take this lock.
    let other = std::thread::spawn(|| drop(io::stdout().lock()));
    noex_testkit::eventually("it gets the lock", async || other.is_finished()).await;
    console.stop().await.unwrap();
}
