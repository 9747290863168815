// A fault-injection test of a supervised server, for the guide.

use noex::prelude::*;
use noex::testing;

struct Prices;

#[noex::server]
impl Prices {
    fn init() -> Self {
        Self
    }

    #[call]
    fn cents(&self) -> u32 {
        450
    }
}

/// Runs on each host, and again after the host crashes or is redeployed.
async fn host(_no_mock: ()) {
    let prices = ChildSpec::new("prices", || Prices::start(()).name(Global("prices")));
    DistributedSupervisor::builder("shop").child(prices).start().await.unwrap();
}

#[tokio::main] // `#[tokio::test]` in a test
async fn main() {
    let scenario = async |()| {
        let _may_fail = Global("prices").cents().await;
        testing::quiet().await;
        assert_eq!(Global("prices").cents().await, Ok(450));
    };
    testing::explore(|| (), host, scenario).faults(testing::Fault::COMMON).runs(10).await;
}
