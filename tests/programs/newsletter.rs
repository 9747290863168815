// "Many receivers" in `docs/guide/recipes.md`. `tests/simulated/durable` tests it.

use noex::prelude::*;

/// A real program takes about 1,000.
const BATCH: usize = 2;

/// Each entry of its log is the number of a reader.
#[derive(Serialize, Deserialize)]
struct Newsletter {
    name: String,
}

#[noex::server(entity, durable, protocol = "newsletter", log = u64)]
impl Newsletter {
    fn init(name: String) -> Self {
        Self { name }
    }

    #[call]
    fn subscribe(&self, reader: u64, cx: &mut Context<Self>) {
        cx.append(reader);
    }

    #[call]
    fn publish(&self, text: String, cx: &mut Context<Self>) {
        cx.deliver(Self::of(self.name.clone())).send_batch(0, text);
    }

    #[cast]
    async fn send_batch(&self, cursor: u64, text: String, cx: &mut Context<Self>) {
        // After a panic, the message is retried.
        let batch = cx.log().after(cursor, BATCH).await.expect("the log is readable");
        for (_, reader) in &batch {
            cx.deliver(Reader::of(*reader)).receive(text.clone());
        }
        if let Some((last, _)) = batch.last() {
            cx.deliver(Self::of(self.name.clone())).send_batch(*last, text);
        }
    }
}

#[derive(Serialize, Deserialize)]
struct Reader {
    texts: Vec<String>,
}

#[noex::server(entity, durable, protocol = "reader")]
impl Reader {
    fn init(_number: u64) -> Self {
        Self { texts: Vec::new() }
    }

    #[cast]
    fn receive(&mut self, text: String) {
        self.texts.push(text);
    }
}
