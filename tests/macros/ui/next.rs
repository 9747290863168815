//! Mistakes with `#[next]`.

use noex::prelude::*;

struct Player;

#[noex::server(blocking)]
impl Player {
    fn init() -> Self {
        Self
    }

    #[next(then = handle)]
    async fn wait(&mut self) {}

    fn handle(&mut self, _event: ()) {}
}

struct WithContext;

#[noex::server]
impl WithContext {
    fn init() -> Self {
        Self
    }

    #[next(then = handle)]
    async fn wait(&mut self, _cx: &mut Context<Self>) {}

    fn handle(&mut self, _event: ()) {}
}

struct WithoutHandler;

#[noex::server]
impl WithoutHandler {
    fn init() -> Self {
        Self
    }

    #[next(then = handle)]
    async fn wait(&mut self) {}
}

struct WithoutEvent;

#[noex::server]
impl WithoutEvent {
    fn init() -> Self {
        Self
    }

    #[next(then = handle)]
    async fn wait(&mut self) {}

    fn handle(&mut self) {}
}

struct Borrowing(String);

#[noex::server]
impl Borrowing {
    fn init() -> Self {
        Self(String::new())
    }

    #[next(then = handle)]
    async fn wait(&mut self) -> &str {
        &self.0
    }

    fn handle(&mut self, _event: &str) {}
}

fn main() {}
