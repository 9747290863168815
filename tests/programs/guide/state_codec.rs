// A hand-written server whose state moves, for the guide.

use std::time::Duration;

use noex::gen_server::StateCodec;
use noex::prelude::*;

#[derive(Serialize, Deserialize)]
struct Uptime {
    seconds: u64,
}

impl GenServer for Uptime {
    type Args = ();
    type Call = ReplyTo<u64>;
    type Cast = ();

    const STATE_CODEC: Option<StateCodec<Self>> = Some(StateCodec::SERDE);

    async fn init((): (), cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        let mut uptime = Self { seconds: 0 };
        uptime.after_move(cx);
        Ok(uptime)
    }

    fn after_move(&mut self, cx: &mut Context<Self>) {
        cx.cast_interval(Duration::from_secs(1), || ());
    }

    async fn handle_call(&mut self, reply: ReplyTo<u64>, _cx: &mut Context<Self>) -> Flow {
        reply.send(self.seconds);
        Flow::Continue
    }

    async fn handle_cast(&mut self, (): (), _cx: &mut Context<Self>) -> Flow {
        self.seconds += 1;
        Flow::Continue
    }
}
