//! A blocking server that awaits and moves.

struct Disk;

#[noex::server(blocking, movable)]
impl Disk {
    async fn init() -> Self {
        Self
    }
}

fn main() {}
