struct Room;

#[noex::server(movable)]
impl Room {
    fn init() -> Self {
        Self
    }
}

fn main() {}
