//! Hand-written durable servers that issue invoice numbers. Their paths begin with the name of the
//! build, so they move from one build to the next.

use std::sync::LazyLock;

use noex::gen_server::StateCodec;
use noex::prelude::*;

use crate::console::{self, Outcome};

/// Stands for the name that a user copies into the source.
static PROTOCOL: LazyLock<String> = LazyLock::new(console::argument);

macro_rules! invoices {
    ($server:ident { $($items:tt)* }) => {
        #[derive(Serialize, Deserialize)]
        struct $server {
            last: u64,
        }

        impl GenServer for $server {
            type Args = ();
            type Call = ReplyTo<u64>;
            type Cast = ();
            const STATE_CODEC: Option<StateCodec<Self>> = Some(StateCodec::durable(0));

            async fn init((): (), _cx: &mut Context<Self>) -> Result<Self, ExitReason> {
                Ok(Self { last: 0 })
            }

            async fn handle_call(&mut self, reply: ReplyTo<u64>, _cx: &mut Context<Self>) -> Flow {
                self.last += 1;
                reply.send(self.last);
                Flow::Continue
            }

            $($items)*
        }
    };
}

invoices!(Unnamed {});
invoices!(Named {
    fn protocol() -> &'static str {
        &PROTOCOL
    }
});

/// The `argument` is "unnamed", or a protocol name. Each command gets the next number.
pub(crate) async fn serve(argument: &str) -> Outcome<()> {
    if argument == "unnamed" {
        Unnamed::start(()).name(Global("invoices")).await?;
        return Ok(());
    }
    let server = Named::start(()).name(Global("invoices")).await?;
    console::serve(async |_words| Ok(Named::call(&server, |reply| reply).await?.to_string())).await
}
