struct Room;

#[noex::server(entity, local)]
impl Room {
    fn init(_key: u64) -> Self {
        Self
    }
}

fn main() {}
