//! What a durable server declares about its stored states: its name, and its removed fields.

use noex::gen_server::StateCodec;
use noex::prelude::*;
use noex::testing::cluster;
use noex_gen_server::versions::ShapeSource;

/// Declares a server by hand, with these further items.
macro_rules! by_hand {
    ($server:ident { $($items:tt)* }) => {
        #[derive(Serialize, Deserialize)]
        struct $server {
            next: u64,
        }

        impl GenServer for $server {
            type Args = ();
            type Call = ();
            type Cast = ();
            const STATE_CODEC: Option<StateCodec<Self>> =
                Some(StateCodec::durable(0).removed(&["last"]));

            async fn init((): (), _cx: &mut Context<Self>) -> Result<Self, ExitReason> {
                Ok(Self { next: 1 })
            }

            async fn handle_call(&mut self, (): (), _cx: &mut Context<Self>) -> Flow {
                Flow::Continue
            }

            $($items)*
        }
    };
}

by_hand!(Unnamed {});
by_hand!(Named {
    fn protocol() -> &'static str {
        "durable::migrations::declarations::Named"
    }
});

#[derive(Serialize, Deserialize)]
struct OldProfile {
    nick: String,
}

#[derive(Serialize, Deserialize)]
struct Profile {
    name: String,
}

#[noex::server(entity, durable, protocol = "profile", format = 2, removed = ["zip", "age"])]
impl Profile {
    const fn init(_user: u64) -> Self {
        Self {
            name: String::new(),
        }
    }

    #[migrate(from = 1)]
    fn from_nick(old: OldProfile) -> Self {
        Self { name: old.nick }
    }

    #[migrate(from = 0)]
    const fn from_text(name: String) -> Self {
        Self { name }
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c102_a_durable_server_without_a_protocol_name_does_not_start() {
    let net = cluster(1).await;
    net.open_store("a").await.unwrap();

    let start = async { Unnamed::start(()).name(Global("unnamed")).await };
    let error = net.run_on("a", start).await.unwrap_err().to_string();
    let fix = format!(
        "fn protocol() -> &'static str {{ {:?} }}",
        Unnamed::protocol()
    );
    assert!(error.contains(&fix), "{error}");

    // The name that the error suggests is no different from the default.
    assert_eq!(Named::protocol(), std::any::type_name::<Named>());
    let start = async { Named::start(()).name(Global("named")).await };
    net.run_on("a", start).await.unwrap();
}

#[test]
fn the_shapes_of_a_server_have_all_that_it_declares() {
    assert_eq!(
        ShapeSource::of::<Profile>().probe().to_string(),
        "key integer, format 2 {name: text}, from format 0 text, from format 1 {nick: text}, \
         removed [\"age\", \"zip\"]"
    );
    assert_eq!(
        ShapeSource::of::<Named>().probe().to_string(),
        "format 0 {next: integer}, removed [\"last\"]"
    );
}
