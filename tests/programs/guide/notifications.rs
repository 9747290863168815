// A hand-written server with a timer and a monitor, for the guide.

use std::time::Duration;

use noex::prelude::*;

struct Reservation;

struct Expired;

impl GenServer for Reservation {
    type Args = Pid;
    type Call = ();
    type Cast = ();

    async fn init(client: Pid, cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        cx.monitor(client);
        cx.send_after(Duration::from_secs(60), Expired);
        Ok(Self)
    }

    async fn handle_call(&mut self, (): (), _cx: &mut Context<Self>) -> Flow {
        Flow::Continue
    }

    async fn handle_info(&mut self, info: Info, _cx: &mut Context<Self>) -> Flow {
        match info {
            Info::Down(_) => Flow::Stop(ExitReason::Normal),
            Info::Other(value) if value.is::<Expired>() => Flow::Stop(ExitReason::Shutdown),
            _ => Flow::Continue,
        }
    }
}

#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let _node = Node::start_local().await;
    let client = Task::spawn(tokio::time::sleep(Duration::from_secs(90)));

    let expires = Reservation::start(client.pid()).await?;
    assert_eq!(expires.ended().await, ExitReason::Shutdown);
    let loses_its_client = Reservation::start(client.pid()).await?;
    assert_eq!(loses_its_client.ended().await, ExitReason::Normal);
    Ok(())
}
