//! `#[next]` beside the other features of the macro.

use std::future::pending;

use noex::prelude::*;

/// A public, generic server with a private event.
#[derive(Debug)]
pub struct Shelf<T> {
    arriving: Vec<T>,
    items: Vec<T>,
}

struct Arrived<T>(T);

#[noex::server(local)]
impl<T: Clone + Send + 'static> Shelf<T> {
    const fn init(arriving: Vec<T>) -> Self {
        let items = Vec::new();
        Self { arriving, items }
    }

    #[cfg(test)]
    #[next(then = handle_event)]
    async fn next_event(&mut self) -> Arrived<T> {
        match self.arriving.pop() {
            Some(item) => Arrived(item),
            None => pending().await,
        }
    }

    #[cfg(not(test))]
    #[next(then = missing)]
    async fn never(&mut self) {}

    #[cfg(not(test))]
    async fn handle_event(&mut self, _event: Arrived<T>, _cx: &mut Context<Self>) {}

    #[cfg(test)]
    fn handle_event(&mut self, Arrived(item): Arrived<T>) {
        self.items.push(item);
    }

    /// Returns the items that have arrived.
    #[call]
    fn items(&self) -> Vec<T> {
        self.items.clone()
    }
}

#[tokio::test]
async fn a_generic_server_has_a_private_event_under_a_condition() {
    let _node = Node::start_local().await;
    let shelf = Shelf::start(vec!['b', 'a']).await.unwrap();
    assert_eq!(shelf.items().await, Ok(vec!['a', 'b']));
}

/// Its handlers have the names that events use, but it has no `#[next]`.
struct Cursor(u32);

#[noex::server]
impl Cursor {
    const fn init() -> Self {
        Self(0)
    }

    #[call]
    const fn next(&mut self) -> u32 {
        self.0 += 1;
        self.0
    }

    #[call]
    const fn next_event(&self) -> u32 {
        self.0
    }

    #[cast]
    const fn handle_event(&mut self, by: u32) {
        self.0 += by;
    }

    #[call]
    const fn spawn(&self) {}

    #[call]
    const fn span(&self) {}
}

#[tokio::test]
async fn only_the_attribute_turns_events_on() {
    let _node = Node::start_local().await;
    let cursor = Cursor::start(()).spawn().unwrap();
    cursor.handle_event(5).unwrap();
    assert_eq!(cursor.next().await, Ok(6));
    assert_eq!(cursor.next_event().await, Ok(6));
    assert_eq!(cursor.spawn().await, cursor.span().await);
}
