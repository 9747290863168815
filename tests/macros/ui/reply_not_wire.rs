//! Replies that can't be serialized: one that is returned, and one that is sent later.

use noex::prelude::*;

struct Key;

struct Door;

struct Counter {
    waiting: Vec<ReplyTo<Door>>,
}

#[noex::server]
impl Counter {
    fn init() -> Self {
        Self { waiting: Vec::new() }
    }

    #[call]
    fn get(&self) -> Key {
        Key
    }

    #[call]
    fn wait(&mut self, reply: ReplyTo<Door>) {
        self.waiting.push(reply);
    }
}

fn main() {}
