use noex::prelude::*;

struct Client;

struct Wallet(Client);

#[noex::server(entity, durable, protocol = "wallet")]
impl Wallet {
    fn init(_number: u64) -> Self {
        Self(Client)
    }
}

fn main() {}
