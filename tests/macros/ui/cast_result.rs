//! A cast whose `Result` has a reply.

struct Counter;

#[noex::server]
impl Counter {
    fn init() -> Self {
        Self
    }

    #[cast]
    fn add(&mut self, by: u64) -> Result<u64, String> {
        Ok(by)
    }
}

fn main() {}
