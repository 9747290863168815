//! A program that ends itself. Its argument says which code asks for that.

use noex::prelude::*;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::{SubscriberInitExt, TryInitError};

struct Console;

#[noex::server]
impl Console {
    fn init() -> Self {
        Self
    }

    #[call]
    fn quit(&self) {
        noex::request_shutdown();
        noex::request_shutdown();
    }

    #[terminate]
    fn save(&self) {
        if is_case("handler") || is_case("stopping node") {
            // A request during the shutdown is not a second signal.
            noex::request_shutdown();
        }
        println!("saved");
    }
}

fn is_case(case: &str) -> bool {
    std::env::args().nth(1).is_some_and(|given| given == case)
}

fn before_the_node() -> Result<(), TryInitError> {
    if is_case("before the node") {
        noex::request_shutdown();
    }
    let subscriber = tracing_subscriber::registry().with(noex::logging::layer());
    subscriber.try_init()
}

#[noex::main(worker_threads = 2, logging = before_the_node)]
pub(crate) async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let console = Console::start(()).await?;
    if is_case("thread") {
        std::thread::spawn(noex::request_shutdown);
        std::future::pending::<()>().await;
    } else if is_case("stopped node") || is_case("stopping node") {
        Node::current().ok_or("a main has a node")?.stop().await;
        noex::request_shutdown();
    }

    let quit = async {
        if is_case("handler") {
            console.quit().await?;
            println!("replied");
        }
        Ok::<_, CallError>(())
    };
    let ((), replied) = tokio::join!(shutdown_signal(), quit);
    println!("main has ended");
    Ok(replied?)
}
