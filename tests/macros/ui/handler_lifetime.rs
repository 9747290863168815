//! Handlers with a lifetime in a parameter or a reply.

#![allow(unused)]

use std::borrow::Cow;

use noex::prelude::*;

struct Names(String);

#[noex::server]
impl Names {
    fn init() -> Self {
        Self(String::new())
    }

    #[cast]
    fn put<'a>(&mut self, name: &'a str) {}

    #[call]
    fn first<'a>(&'a self) -> &'a str {
        &self.0
    }

    #[call]
    fn last(&self) -> Cow<'_, str> {
        Cow::Borrowed(&self.0)
    }
}

fn main() {}
