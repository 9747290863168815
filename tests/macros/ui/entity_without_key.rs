struct Room;

#[noex::server(entity)]
impl Room {
    fn init() -> Self {
        Self
    }
}

fn main() {}
