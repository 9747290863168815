//! `Room`: numbers its lines, and tells its clients who is there.

use std::ops::Range;

use futures_util::{StreamExt, stream};
use noex::prelude::*;

const LINE_SIZE: usize = 100;
const CALLS_MAX: usize = 256;

pub async fn host_rooms() {
    Room::host(()).await.expect("the node runs");
}

/// Says one line in each of these rooms.
pub async fn say_in(rooms: Range<usize>) {
    let say = |room| async move {
        let text = "x".repeat(LINE_SIZE);
        Room::of(room).say(text).await.expect("the room answers");
    };
    stream::iter(rooms)
        .for_each_concurrent(CALLS_MAX, say)
        .await;
}

#[derive(Clone, Serialize, Deserialize)]
pub enum Event {
    /// `host` is the creation of the room's node.
    Snapshot {
        host: u64,
        last_line: u64,
    },
    Line {
        number: u64,
        text: String,
    },
    People(Vec<String>),
}

#[derive(Serialize, Deserialize)]
pub struct Room {
    last_line: u64,
}

#[noex::server(entity, movable, protocol = "room")]
impl Room {
    fn init(_number: usize) -> Self {
        Self { last_line: 0 }
    }

    #[connect]
    fn join(&self, _user: String, cx: &mut Context<Self>) -> Event {
        Event::Snapshot {
            host: cx.node().creation().bits(),
            last_line: self.last_line,
        }
    }

    #[call]
    fn say(&mut self, text: String, cx: &mut Context<Self>) {
        self.last_line += 1;
        let number = self.last_line;
        cx.push_all(&Event::Line { number, text });
    }

    #[presence]
    fn people(&self, cx: &mut Context<Self>) {
        let people = cx.connections();
        cx.push_all(&Event::People(people));
    }
}
