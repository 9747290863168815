//! `cx.now()`, which follows the paused clock of a test.

use std::time::SystemTime;

use noex::prelude::*;
use noex::testing::cluster;
use test_servers::lists::{millis, secs};
use tokio::time::sleep;

#[derive(Serialize, Deserialize)]
struct Seat {
    held_until: Option<SystemTime>,
    /// How late the alarm was, by `cx.now()`. `None` if it was early, or has not rung.
    late_by: Option<std::time::Duration>,
}

#[noex::server(entity, durable, protocol = "seat")]
impl Seat {
    const fn init(_number: u32) -> Self {
        Self {
            held_until: None,
            late_by: None,
        }
    }

    #[call]
    fn hold(&mut self, cx: &mut Context<Self>) -> bool {
        let is_free = self.held_until.is_none_or(|until| until <= cx.now());
        if is_free {
            cx.alarm_at(*self.held_until.insert(cx.now() + secs(20)));
        }
        is_free
    }

    #[info]
    fn expire(&mut self, _alarm: Alarm, cx: &mut Context<Self>) {
        self.late_by = cx.now().duration_since(self.held_until.unwrap()).ok();
    }
}

#[tokio::test(start_paused = true)]
async fn a_hold_expires_in_a_test_at_the_time_of_its_alarm() {
    let net = cluster(1).await;
    net.set_clock_offset("a", secs(3_600));
    let store = net.open_store("a").await.unwrap();
    net.run_on("a", Seat::host(())).await.unwrap();
    let hold = async || net.run_on("a", Seat::of(7).hold()).await.unwrap();
    assert!(hold().await);
    sleep(secs(19)).await;
    assert!(!hold().await);
    sleep(secs(2)).await;
    let late_by = store.read::<Seat>(7).await.unwrap().unwrap().late_by;
    assert!(late_by.is_some_and(|it| it < millis(10)), "{late_by:?}");
    assert!(hold().await);
}
