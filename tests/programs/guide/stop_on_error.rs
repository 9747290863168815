// A hand-written server that an error stops, for the guide.

use noex::prelude::*;
use tokio::net::UdpSocket;

struct Reporter(UdpSocket);

impl Reporter {
    async fn report(&self, line: &str) -> Result<(), ExitReason> {
        let value: u64 = line.parse().map_err(ExitReason::error)?;
        self.0.send(&value.to_be_bytes()).await?;
        Ok(())
    }
}

impl GenServer for Reporter {
    type Args = std::net::SocketAddr;
    type Call = ();
    type Cast = String;

    async fn init(collector: Self::Args, _cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        let socket = UdpSocket::bind("127.0.0.1:0").await?;
        socket.connect(collector).await?;
        Ok(Self(socket))
    }

    async fn handle_call(&mut self, (): (), _cx: &mut Context<Self>) -> Flow {
        Flow::Continue
    }

    async fn handle_cast(&mut self, line: String, cx: &mut Context<Self>) -> Flow {
        let result = self.report(&line).await;
        cx.stop_on_error(result)
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let _node = Node::start_local().await;
    let collector = UdpSocket::bind("127.0.0.1:0").await?;
    let reporter = Reporter::start(collector.local_addr()?).await?;
    let ended = reporter.ended();
    reporter.cast("many".to_owned())?;
    assert_eq!(ended.await, ExitReason::error("invalid digit found in string"));
    Ok(())
}
