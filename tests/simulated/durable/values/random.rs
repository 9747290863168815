//! Makes a random `Value` from a seed.

use std::net::IpAddr;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::json;

use super::model::{
    Adjacent, Choice, Flat, Id, Internal, Marker, Named, Newtype, Pair, Untagged, Value,
};

pub(crate) fn value(seed: u64) -> Value {
    Random(StdRng::seed_from_u64(seed)).value(1 + seed % 4)
}

struct Random(StdRng);

impl Random {
    fn value(&mut self, depth: u64) -> Value {
        if depth == 0 || self.below(8) == 0 {
            return self.leaf();
        }
        let depth = depth - 1;
        let first = self.value(depth);
        match self.below(12) {
            0 => Value::Maybe(self.maybe(Box::new(first))),
            1 => Value::Newtype(Box::new(Newtype(first))),
            2 => Value::Pair(Box::new(Pair(first, self.value(depth)))),
            3 => Value::Struct {
                first: Box::new(first),
                rest: self.some(|it| it.value(depth)),
            },
            4 => Value::Map(self.some(|it| (it.text(), it.value(depth)))),
            5 => Value::OddKeys([((self.0.random(), self.maybe(true)), first)].into()),
            6 | 7 => Value::Internal(Box::new(match self.below(8) {
                0 => Internal::Empty,
                1 => Internal::Marked(Marker),
                2 | 3 => Internal::Wrapped(Named { named: first }),
                _ => Internal::Made { value: first },
            })),
            8 => Value::Adjacent(Box::new(match self.below(4) {
                0 => Adjacent::Empty,
                1 => Adjacent::One(first),
                2 => Adjacent::Two(first, self.bytes()),
                _ => Adjacent::Made { value: first },
            })),
            9 | 10 => Value::Untagged(self.some(|it| it.untagged(depth))),
            _ => Value::Flat(Box::new(self.flat(first, depth))),
        }
    }

    fn untagged(&mut self, depth: u64) -> Untagged {
        match self.below(6) {
            0 => Untagged::Byte(self.0.random()),
            1 => Untagged::Text(self.text()),
            2 => Untagged::Binary(self.bytes()),
            3 => Untagged::Marker(Marker),
            _ => Untagged::Nested {
                nested: self.value(depth),
            },
        }
    }

    fn flat(&mut self, named: Value, depth: u64) -> Flat {
        let value = self.value(depth / 2);
        Flat {
            own: self.leaf(),
            named: Named { named },
            choice: match self.below(3) {
                0 => Choice::One(value),
                1 => Choice::Two(value, self.bytes()),
                _ => Choice::Made { value },
            },
            others: self.some(|it| (it.text(), it.leaf())),
        }
    }

    fn leaf(&mut self) -> Value {
        match self.below(21) {
            0 => Value::Nothing,
            1 => Value::Unit(()),
            2 => Value::Marker(Marker),
            3 => Value::Bool(self.0.random()),
            4 => Value::Small(self.0.random(), self.0.random()),
            5 => Value::Unsigned(self.0.random::<u64>() >> self.below(64)),
            6 => Value::Signed(self.0.random::<i64>() >> self.below(64)),
            7 => Value::Wide(
                self.0.random::<u128>() >> self.below(128),
                self.0.random::<i128>() >> self.below(128),
            ),
            8 => Value::Floats(
                [0.1, f32::MAX, f32::NEG_INFINITY, 1.0][self.below(4)],
                [0.1, f64::MIN_POSITIVE, -3.0][self.below(3)],
            ),
            9 => Value::Char(self.0.random()),
            10 => Value::Text(self.text()),
            11 => Value::List(self.bytes()),
            12 => Value::Array(self.0.random()),
            13 => Value::Raw(self.bytes().into()),
            14 => Value::Ip(self.ip()),
            15 => Value::Ipv4(self.0.random::<u32>().into()),
            16 => Value::Socket((self.ip(), self.0.random::<u16>()).into()),
            17 => Value::Id(Id(self.0.random())),
            18 => Value::Json(match self.below(4) {
                0 => json!(null),
                1 => json!([1, 2, 3, 4]),
                2 => json!({ "a": [], "b": [null, -1.5, self.text()] }),
                _ => json!(self.0.random::<u64>()),
            }),
            19 => Value::Twice([None, Some(None), Some(Some(7))][self.below(3)]),
            _ => Value::MaybeUnit(self.maybe(()), self.maybe(Marker)),
        }
    }

    fn ip(&mut self) -> IpAddr {
        match self.below(2) {
            0 => self.0.random::<[u8; 4]>().into(),
            _ => self.0.random::<[u8; 16]>().into(),
        }
    }

    fn text(&mut self) -> String {
        ["a", "č", "\n", "7"][self.below(4)].repeat(self.len())
    }

    /// Half of the results are valid UTF-8.
    fn bytes(&mut self) -> Vec<u8> {
        let mask = [0x7f, 0xff][self.below(2)];
        (0..self.len())
            .map(|_| self.0.random::<u8>() & mask)
            .collect()
    }

    fn len(&mut self) -> usize {
        [0, 1, 2, 4, 15, 16, 31, 32, 255, 256][self.below(10)]
    }

    fn maybe<T>(&mut self, value: T) -> Option<T> {
        self.0.random::<bool>().then_some(value)
    }

    fn some<T, C: FromIterator<T>>(&mut self, make: impl Fn(&mut Self) -> T) -> C {
        (0..self.below(4)).map(|_| make(self)).collect()
    }

    fn below(&mut self, end: usize) -> usize {
        self.0.random_range(0..end)
    }
}
