use std::time::Duration;

use noex::prelude::*;

#[derive(Serialize, Deserialize)]
struct Wallet(u64);

#[noex::server(entity, durable, protocol = "wallet")]
impl Wallet {
    fn init(_number: u64) -> Self {
        Self(0)
    }

    #[call]
    fn deposit(&mut self, cents: u64, cx: &mut Context<Self>) {
        cx.deliver(Self::of(2)).deposit(cents);
        cx.schedule("again", Duration::ZERO).deposit(cents);
    }
}

fn main() {}
