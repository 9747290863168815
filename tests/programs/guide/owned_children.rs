// A server that owns its children, for the guide.

use noex::prelude::*;

struct Database(Vec<String>);

#[noex::server]
impl Database {
    fn init() -> Self {
        Self(Vec::new())
    }

    #[call]
    fn save(&mut self, line: String) {
        self.0.push(line);
    }

    #[terminate]
    fn close(&self) {
        println!("{:?}", self.0); // ["payments", "orders"]
    }
}

struct Writer {
    topic: &'static str,
    database: ServerRef<Database>,
}

#[noex::server]
impl Writer {
    fn init(topic: &'static str, database: ServerRef<Database>) -> Self {
        Self { topic, database }
    }

    #[terminate]
    async fn flush(&self) {
        // The database is older, so it is still running.
        self.database.save(self.topic.into()).await.unwrap();
    }
}

struct Shop;

#[noex::server]
impl Shop {
    async fn init(cx: &mut Context<Self>) -> Result<Self, StartError> {
        let database = Database::start(()).name("database").owned_by(cx.pid()).await?;
        for topic in ["orders", "payments"] {
            Writer::start((topic, database.clone())).owned_by(cx.pid()).await?;
        }
        Ok(Self)
    }
}

#[noex::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let shop = Shop::start(()).await?;
    shop.stop().await?; // returns after all three children have stopped
    assert!(Database::at("database").save("late".into()).await.is_err());
    Ok(())
}
