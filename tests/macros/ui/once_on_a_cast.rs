use noex::prelude::*;

#[derive(Clone, Serialize, Deserialize)]
struct Wallet(u64);

#[noex::server(entity, durable, protocol = "wallet")]
impl Wallet {
    fn init(_number: u64) -> Self {
        Self(0)
    }

    #[cast]
    fn deposit(&mut self, cents: u64) {
        self.0 += cents;
    }
}

async fn pay() -> Result<(), CallError> {
    Wallet::of(1).deposit(5).once().await?;
    Wallet::of(1).deposit(5).id("first").await
}

fn main() {
    drop(pay());
}
