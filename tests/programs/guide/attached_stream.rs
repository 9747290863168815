// A server that reads a stream, for the guide.

use futures_util::stream;
use noex::prelude::*;

struct Sum(u64);

#[noex::server]
impl Sum {
    fn init(cx: &mut Context<Self>) -> Self {
        let reader = cx.attach(stream::iter(1..=100_u64));
        cx.monitor(reader); // only if you need to know when the stream ends
        Self(0)
    }

    #[info]
    fn add(&mut self, number: u64) {
        self.0 += number;
    }

    #[info]
    fn finished(&self, down: Down) -> Flow {
        assert_eq!(self.0, 5_050);
        Flow::Stop(down.reason)
    }
}

#[tokio::main]
async fn main() -> Result<(), StartError> {
    let _node = Node::start_local().await;
    let sum = Sum::start(()).await?;
    sum.ended().await;
    Ok(())
}
