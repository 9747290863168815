//! A message that can't be serialized, in two handlers of a server that is used. One derive is
//! missing, so there is one error, and the import that this derive needs is not reported as unused.

mod counter {
    use noex::prelude::*;

    pub struct Key(pub String);

    pub struct Counter;

    #[noex::server]
    impl Counter {
        fn init() -> Self {
            Self
        }

        #[call]
        fn get(&self, key: Key) -> usize {
            key.0.len()
        }

        #[cast]
        fn put(&mut self, key: Key) {
            drop(key);
        }
    }
}

use counter::{Counter, CounterClient, Key};
use noex::prelude::*;

#[noex::main]
async fn main() {
    let counter = Counter::start(()).await.unwrap();
    counter.put(Key("a".into())).unwrap();
    println!("{}", counter.get(Key("a".into())).await.unwrap());
}
