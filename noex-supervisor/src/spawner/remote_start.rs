//! `RemoteStart`: how a node starts a server from the arguments that another node has sent.

use noex_core::Wire;
use noex_gen_server::{GenServer, Start};

/// A type that a node can start as the [remote child](crate::ChildSpec::remote) of a supervisor.
///
/// Every server whose `Args` can be serialized implements this trait. Implement the trait for your
/// own type if you need to start a supervisor, or to start a server with options such as a name or
/// an `init` timeout. Either way, register the type with
/// [`register_server!`](crate::register_server).
///
/// # Examples
/// ```
/// use noex::gen_server::Start;
/// use noex::prelude::*;
/// use noex::supervisor::{RemoteStart, register_server};
/// # struct Encoder;
/// # #[noex::server]
/// # impl Encoder {
/// #     fn init(_quality: u8) -> Self { Self }
/// # }
///
/// struct Pipeline;
///
/// impl RemoteStart for Pipeline {
///     type Input = u8;
///     type Server = Supervisor;
///
///     fn type_name() -> &'static str {
///         "pipeline"
///     }
///
///     fn start_here(quality: u8) -> Start<Supervisor> {
///         let encoder = ChildSpec::new("encoder", move || Encoder::start(quality));
///         Supervisor::builder().child(encoder).start()
///     }
/// }
///
/// register_server!(Pipeline);
///
/// # fn main() {
/// let child = ChildSpec::remote::<Pipeline>("pipeline", 80, |nodes| nodes.last().cloned());
/// # drop(child);
/// # }
/// ```
pub trait RemoteStart: 'static {
    /// The value that the supervisor sends to the chosen node. For a server, this is its `Args`.
    type Input: Wire;

    /// The server that is started.
    type Server: GenServer;

    /// Returns the name that identifies this type on all nodes, and across releases. For a server,
    /// this is its [`protocol`](GenServer::protocol).
    fn type_name() -> &'static str;

    /// Returns the server to start. Called on the chosen node, for each start and restart.
    fn start_here(input: Self::Input) -> Start<Self::Server>;
}

impl<S: GenServer<Args: Wire>> RemoteStart for S {
    type Input = S::Args;
    type Server = S;

    fn type_name() -> &'static str {
        S::protocol()
    }

    fn start_here(args: S::Args) -> Start<S> {
        S::start(args)
    }
}
