//! Generic servers and protocols that take their names from their type parameters.

use noex::gen_server::Protocol;
use noex::prelude::*;
use noex::testing;

use self::slots::{Named, Slot, SlotRef};

mod slots {
    pub(crate) trait Named: noex::Wire {
        const LATEST: &'static str;
        const SLOT: &'static str;
    }

    #[noex::protocol(name = T::SLOT)]
    pub(crate) trait Slot<T: Named> {
        #[call]
        fn replace(&mut self, value: T) -> T;
    }
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Price(u32);

impl Named for Price {
    const LATEST: &'static str = "latest-price";
    const SLOT: &'static str = "price-slot";
}

/// `Price` in a version of the program that has renamed it.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Cost(u32);

impl Named for Cost {
    const LATEST: &'static str = Price::LATEST;
    const SLOT: &'static str = Price::SLOT;
}

impl Named for u32 {
    const LATEST: &'static str = "latest-number";
    const SLOT: &'static str = "number-slot";
}

struct Latest<T>(T);

#[noex::server(protocol = T::LATEST, implements(Slot<T>))]
impl<T: Named> Latest<T> {
    fn init(first: T) -> Self {
        Self(first)
    }

    #[call]
    fn replace(&mut self, value: T) -> T {
        std::mem::replace(&mut self.0, value)
    }
}

#[test]
fn a_constant_names_each_concrete_type() {
    assert_eq!(Latest::<Price>::protocol(), "latest-price");
    assert_eq!(Latest::<u32>::protocol(), "latest-number");
    assert_eq!(<dyn Slot<Price> as Protocol>::NAME, "price-slot");
}

#[tokio::test(start_paused = true)]
async fn other_nodes_know_a_named_generic_type_by_its_name_alone() {
    let net = testing::cluster(2).await;
    let latest = net.run_on("a", Latest::start(Price(1))).await.unwrap();
    let pid = latest.pid();

    net.run_on("b", async {
        let renamed = Latest::<Cost>::at(pid);
        assert_eq!(renamed.replace(Cost(2)).await, Ok(Cost(1)));

        let renamed = SlotRef::<Cost>::from_pid(pid);
        assert_eq!(renamed.replace(Cost(3)).await, Ok(Cost(2)));

        let other = SlotRef::<u32>::from_pid(pid);
        assert_eq!(other.replace(4).await, Err(CallError::WrongServer));
    })
    .await;
}
