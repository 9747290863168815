struct Room;

#[noex::server(idle_timeout = std::time::Duration::ZERO)]
impl Room {
    fn init() -> Self {
        Self
    }
}

fn main() {}
