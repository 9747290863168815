//! Attributes of serde that a message can't have.

#![allow(unused)]

use noex::prelude::*;

struct Counter;

#[noex::server]
impl Counter {
    fn init() -> Self {
        Self
    }

    #[cast]
    fn add(&mut self, #[serde(flatten)] by: u64) {}

    #[cast]
    fn set(&mut self, to: u64, #[serde(alias = "to")] limit: u64) {}

    #[call]
    fn wait(&mut self, #[serde(rename = "reply")] caller: ReplyTo<u64>) {}

    #[info]
    fn tick(&mut self, #[serde(default)] count: u64) {}

    #[cast]
    #[serde(skip)]
    fn clear(&mut self) {}
}

#[noex::protocol]
trait Store {
    #[cast]
    fn put(&mut self);

    #[cast]
    #[serde(alias = "put")]
    fn insert(&mut self);
}

fn main() {}
