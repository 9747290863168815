// Calls to a server on another node, for the guide.

use noex::prelude::*;
use noex::testing;

struct Counter(u64);

#[derive(Serialize, Deserialize)]
enum CounterCall {
    Add { by: u64, reply: ReplyTo<u64> },
}

impl GenServer for Counter {
    type Args = u64;
    type Call = CounterCall;
    type Cast = ();

    async fn init(start: u64, _cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        Ok(Self(start))
    }

    async fn handle_call(&mut self, call: CounterCall, _cx: &mut Context<Self>) -> Flow {
        match call {
            CounterCall::Add { by, reply } => {
                self.0 += by;
                reply.send(self.0);
            }
        }
        Flow::Continue
    }
}

#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let net = testing::cluster(2).await;
    net.run_on("a", async { Counter::start(40).name(Global("counter")).await }).await?;

    net.run_on("b", async {
        let pid = Global("counter").wait_for_holder().await?;
        let add = |reply| CounterCall::Add { by: 1, reply };
        assert_eq!(Counter::call(pid, add).await?, 41);
        assert_eq!(Counter::call(Global("counter"), add).await?, 42);
        Ok(())
    })
    .await
}
