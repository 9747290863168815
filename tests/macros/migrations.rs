//! `#[migrate]` in a generic server, and under conditions.

use noex::gen_server::Wire;
use noex::prelude::*;
use noex_core::codec::encode_state;
use noex_gen_server::versions::{decode, encode};

const FORMAT: u32 = 2;

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Stack<T>(Vec<T>);

#[noex::server(movable, format = FORMAT)]
impl<T: Wire + Clone> Stack<T> {
    const fn init() -> Self {
        Self(Vec::new())
    }

    #[cfg_attr(test, migrate(from = 0))]
    fn of_one(old: T) -> Self {
        Self(vec![old])
    }

    #[migrate(from = 1)]
    fn of_pair((one, two): (T, T)) -> Self {
        Self(vec![one, two])
    }

    #[cfg(not(test))]
    #[migrate(to = 1)]
    fn to_pair(&self) -> Missing {}

    #[migrate(to = 0)]
    fn to_one(&self) -> T {
        self.0[0].clone()
    }
}

#[test]
fn the_migrations_that_exist_read_and_write_their_formats() {
    let one = encode_state(&7).unwrap();
    let pair = encode_state(&(7, 8)).unwrap();
    assert_eq!(*decode::<Stack<u8>>(0, &one).unwrap(), Stack(vec![7]));
    assert_eq!(*decode::<Stack<u8>>(1, &pair).unwrap(), Stack(vec![7, 8]));
    assert_eq!(encode(&Stack(vec![7_u8])).unwrap().format, 0);
    assert_eq!(encode(&Stack(vec![7_u8, 8])).unwrap().format, FORMAT);
}
