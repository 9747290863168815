//! The fallbacks that give compiler errors with hints don't hide the methods of a user's own traits.

use noex::prelude::*;

trait Extension {
    fn append(&self, number: u8) -> u8 {
        number + 1
    }

    fn once(&self) -> u8 {
        1
    }
}

impl<S: GenServer> Extension for Context<S> {}
impl<T, E> Extension for Result<T, E> {}

struct Plain;

#[noex::server]
impl Plain {
    const fn init() -> Self {
        Self
    }

    #[call]
    fn next(&self, number: u8, cx: &mut Context<Self>) -> u8 {
        cx.append(number)
    }

    #[cast]
    const fn ignore(&self) {}
}

#[tokio::test]
async fn a_method_of_an_own_trait_comes_before_a_fallback() {
    let node = Node::start_local().await;
    let _inside = node.enter();
    let plain = Plain::start(()).await.unwrap();
    assert_eq!(plain.next(1).await, Ok(2));
    assert_eq!(plain.ignore().once(), 1);
}
