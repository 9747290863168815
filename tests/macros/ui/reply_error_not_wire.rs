//! A reply with an error that has no serde, in a program in which `::noex` is not noex.

extern crate noex as actors;
extern crate self as noex;

use actors::prelude::*;

#[actors::protocol(crate = actors)]
trait Counted {
    #[call]
    fn count(&self, from: u64) -> u64;
}

#[derive(Serialize, Deserialize)]
struct Parser;

#[actors::server(entity, durable, protocol = "parser", implements(Counted), crate = actors)]
impl Parser {
    fn init(_key: u64) -> Self {
        Self
    }

    #[cfg(not(any()))]
    #[call]
    fn count(&self, from: u64) -> (u64, Flow) {
        (from, Flow::Continue)
    }

    #[call]
    fn parse(&self, text: String) -> Result<u64, std::io::Error> {
        text.parse().map_err(std::io::Error::other)
    }
}

#[actors::main(crate = actors, worker_threads = 1)]
async fn main() {}
