struct Cart;

#[noex::server(durable)]
impl Cart {
    fn init() -> Self {
        Self
    }
}

fn main() {}
