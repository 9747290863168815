//! `Ticker`: a durable entity that stores 20 ticks a second.

use std::time::{Duration, SystemTime};

use noex::prelude::*;

const PERIOD: Duration = Duration::from_millis(50);

#[derive(Serialize, Deserialize)]
pub struct Ticker {
    pub ticks: u64,
    pub starts: u64,
    /// The node of the last start.
    pub node: String,
    created: SystemTime,
    last_tick: SystemTime,
}

#[noex::server(entity, durable, protocol = "ticker", vis = pub)]
impl Ticker {
    fn init(_key: u32) -> Self {
        Self {
            ticks: 0,
            starts: 0,
            node: String::new(),
            created: SystemTime::now(),
            last_tick: SystemTime::now(),
        }
    }

    #[continue_]
    fn begin(&mut self, cx: &mut Context<Self>) {
        self.starts += 1;
        self.node = cx.node().id().name().to_owned();
        cx.cast_interval(PERIOD, || TickerCast::Tick);
    }

    #[cast]
    fn tick(&mut self) {
        self.ticks += 1;
        self.last_tick = SystemTime::now();
    }
}

impl Ticker {
    /// Returns how many more ticks it would have had without any pause.
    #[must_use]
    pub fn lost_ticks(&self) -> u128 {
        let time = self.last_tick.duration_since(self.created).unwrap();
        (time.as_millis() / PERIOD.as_millis()).saturating_sub(self.ticks.into())
    }
}
