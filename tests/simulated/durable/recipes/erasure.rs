//! The recipe for erasing a person.

use noex::prelude::*;

#[derive(Serialize, Deserialize)]
struct Person {
    parcels: Vec<u64>,
}

#[noex::server(entity, durable, protocol = "person")]
impl Person {
    const fn init(_number: u64) -> Self {
        Self {
            parcels: Vec::new(),
        }
    }

    #[call]
    fn order(&mut self, parcel: u64, address: String, cx: &mut Context<Self>) {
        self.parcels.push(parcel);
        cx.deliver(Parcel::of(parcel)).send_to(address);
    }

    #[call]
    fn erase(&self, cx: &mut Context<Self>) {
        for parcel in &self.parcels {
            cx.deliver(Parcel::of(*parcel)).if_exists().erase();
        }
        cx.delete_state();
    }
}

#[derive(Serialize, Deserialize)]
struct Parcel {
    address: String,
}

#[noex::server(entity, durable, protocol = "parcel")]
impl Parcel {
    const fn init(_number: u64) -> Self {
        Self {
            address: String::new(),
        }
    }

    #[cast]
    fn send_to(&mut self, address: String) {
        self.address = address;
    }

    #[cast]
    fn erase(&self, cx: &mut Context<Self>) {
        cx.delete_state();
    }
}

#[tokio::test(start_paused = true)]
async fn no_crash_leaves_an_entity_of_an_erased_person() {
    let host = async || {
        Person::host(()).await.unwrap();
        Parcel::host(()).await.unwrap();
    };
    noex::testing::crash_at_each_commit(host, async || {
        Person::of(1)
            .order(7, "1 Main Street".into())
            .once()
            .await
            .unwrap();
        Person::of(1).erase().once().if_exists().await.unwrap();
        noex::testing::delivered().await;
        let store = noex::store::Store::current().unwrap();
        assert!(store.read::<Person>(1).await.unwrap().is_none());
        assert!(store.read::<Parcel>(7).await.unwrap().is_none());
    })
    .await;
}
