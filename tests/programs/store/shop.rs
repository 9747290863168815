//! A node with entities, durable messages, timers, calls with an id, a named durable server and a
//! distributed child. It keeps all of them busy, and prints a line after each round.

use std::error::Error;
use std::time::Duration;

use futures_util::future::join_all;
use noex::prelude::*;
use test_stores::crashing::crash;
use tokio::time::timeout;

const CARTS: u64 = 8;
const CALL_TIMEOUT: Duration = Duration::from_secs(60);
const PAUSE: Duration = Duration::from_millis(20);

#[noex::main(worker_threads = 2)]
pub(crate) async fn main() -> Result<(), Box<dyn Error>> {
    // Standard input is closed when the test ends, even if it is killed.
    std::thread::spawn(|| {
        drop(std::io::copy(&mut std::io::stdin(), &mut std::io::sink()));
        crash();
    });
    Cart::host(()).await?;
    let till = ChildSpec::new("till", || Till::start(()).name(Global("till")));
    let _supervisor = Supervisor::builder().child(till).start().await?;
    let audit = ChildSpec::new("audit", || Till::start(()));
    let shop = DistributedSupervisor::builder("shop").child(audit);
    shop.start().await?;
    // The first messages are stored before their type has a host.
    let first = Cart::of(0).buy().once().timeout(CALL_TIMEOUT).await;
    Parcel::host(()).await?;
    println!("{first:?}");
    while timeout(PAUSE, shutdown_signal()).await.is_err() {
        let buy = async |key| {
            let id = rand::random::<u64>().to_string();
            Cart::of(key).buy().id(&id).timeout(CALL_TIMEOUT).await
        };
        // Nothing answers if all other nodes have stopped first.
        tokio::select! {
            answers = join_all((0..CARTS).map(buy)) => {
                if answers.iter().all(Result::is_ok) {
                    println!("round");
                }
            }
            () = shutdown_signal() => {}
        }
    }
    Ok(())
}

#[derive(Serialize, Deserialize)]
struct Cart(u64);

#[noex::server(entity, durable, protocol = "shop.cart")]
impl Cart {
    const fn init(_key: u64) -> Self {
        Self(0)
    }

    #[call]
    fn buy(&mut self, cx: &mut Context<Self>) {
        self.0 += 1;
        cx.deliver(Parcel::of(self.0 % 32)).pack();
        cx.schedule("reminder", Duration::from_millis(5)).remind();
    }

    #[cast]
    fn remind(&self, cx: &mut Context<Self>) {
        cx.deliver(Till::at(Global("till"))).count();
    }
}

#[derive(Serialize, Deserialize)]
struct Parcel(u64);

#[noex::server(entity, durable, protocol = "shop.parcel")]
impl Parcel {
    const fn init(_key: u64) -> Self {
        Self(0)
    }

    #[cast]
    fn pack(&mut self, cx: &mut Context<Self>) {
        self.0 += 1;
        cx.deliver(Till::at(Global("shop/audit"))).count();
    }
}

#[derive(Serialize, Deserialize)]
struct Till(u64);

#[noex::server(durable, protocol = "shop.till")]
impl Till {
    const fn init() -> Self {
        Self(0)
    }

    #[cast]
    const fn count(&mut self) {
        self.0 += 1;
    }
}
