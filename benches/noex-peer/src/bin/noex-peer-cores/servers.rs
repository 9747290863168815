//! The servers of all rows.

use std::time::Duration;

use noex::prelude::*;
use noex::process::TimerRef;

pub struct Worker {
    topic: String,
    count: u64,
    timer: Option<TimerRef>,
}

#[noex::server(protocol = "bench.Worker")]
impl Worker {
    fn init(topic: String) -> Self {
        Self {
            topic,
            count: 0,
            timer: None,
        }
    }

    #[call]
    pub fn total(&self) -> u64 {
        self.count
    }

    #[cast]
    pub fn increment(&mut self) {
        self.count += 1;
    }

    #[cast]
    pub fn reset_timer(&mut self, cx: &mut Context<Self>) {
        if let Some(timer) = self.timer {
            cx.cancel_timer(timer);
        }
        self.timer = Some(cx.cast_after(Duration::from_secs(60), WorkerCast::Increment));
    }

    #[cast]
    pub fn announce(&self, value: u64) {
        Group(&self.topic).publish(&value);
    }
}

pub struct Account(u64);

#[noex::server(entity)]
impl Account {
    fn init(_name: String) -> Self {
        Self(0)
    }

    #[call]
    pub fn balance(&self) -> u64 {
        self.0
    }
}
