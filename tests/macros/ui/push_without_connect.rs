use noex::prelude::*;

#[derive(Clone, Serialize, Deserialize)]
struct Wallet(u64);

#[noex::server(entity, durable, protocol = "wallet")]
impl Wallet {
    fn init(_number: u64) -> Self {
        Self(0)
    }

    #[call]
    fn deposit(&mut self, cents: u64, cx: &mut Context<Self>) {
        self.0 += cents;
        cx.push_all(self);
    }
}

fn main() {}
