//! A reference to a blocking server without `OnThread`.

use noex::prelude::*;

struct Writer;

#[noex::server(blocking)]
impl Writer {
    fn init() -> Self {
        Self
    }
}

struct Report {
    writer: ServerRef<Writer>,
}

fn main() {}
