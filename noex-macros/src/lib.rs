//! Attribute macros of noex. The generated code only uses paths of the `noex` crate.
//!
//! This crate is a part of `noex`. Programs depend on `noex`, not on this crate.

mod main_fn;
mod protocol;
mod server;

use proc_macro::TokenStream;

/// Starts the runtime, logging, and the node with its cluster, in this order. Logging and the node
/// are configured by environment variables. The function runs as soon as the cluster is running.
/// When it returns, or on SIGTERM or SIGINT, the node shuts down: it hands over its cluster-wide
/// names, finishes calls in progress, stops its servers and leaves the cluster. After a signal the
/// exit code is 0, otherwise it depends on the result of the function.
///
/// A supervisor gives up if its children fail too often. If it was started without a link, no other
/// supervisor restarts its children. The node then shuts down in the same way, with exit code 1.
///
/// Panics are written to the log, in the format of all other lines. This replaces a panic hook that
/// was set earlier, for example by a `main` that calls this function, unless the program has also
/// set up its own logging.
///
/// If `NOEX_STORE` is set, this store is opened before the function runs. See `noex::store`.
///
/// Without the feature `cluster` of the crate `noex`, the node has no network.
///
/// The argument `worker_threads = N` sets the number of worker threads. The default is one for each
/// CPU core.
#[proc_macro_attribute]
pub fn main(arguments: TokenStream, function: TokenStream) -> TokenStream {
    main_fn::expand(arguments.into(), function.into()).into()
}

/// Turns an impl block with handlers into a server. Generates the message types, `impl GenServer`,
/// and a trait with typed calls. See `noex::server` for the full documentation and examples.
///
/// ```text
/// #[noex::server]
/// impl Counter {
///     fn init(start: u64) -> Self { Self { n: start } }
///     #[call] fn get(&self) -> u64 { self.n }
///     #[cast] fn add(&mut self, by: u64) { self.n += by }
/// }
/// let n: u64 = counter.get().await?;
/// ```
#[proc_macro_attribute]
pub fn server(arguments: TokenStream, block: TokenStream) -> TokenStream {
    server::expand(&arguments.into(), &block.into()).into()
}

/// Turns a trait with calls and casts into a protocol, which servers of several types can accept.
/// See `noex::protocol` for the full documentation and examples.
///
/// ```text
/// #[noex::protocol]
/// trait Store {
///     #[call] fn get(&self, key: String) -> Option<u64>;
///     #[cast] fn forget(&mut self, key: String);
/// }
/// let store: StoreRef = (&server).into();
/// let n: Option<u64> = store.get("a".into()).await?;
/// ```
#[proc_macro_attribute]
pub fn protocol(arguments: TokenStream, item: TokenStream) -> TokenStream {
    protocol::expand(arguments.into(), &item.into()).into()
}

/// Generates `impl Accepts` for a server. Called by the macro that `#[noex::protocol]` generates.
#[doc(hidden)]
#[proc_macro]
pub fn implement(input: TokenStream) -> TokenStream {
    protocol::implement(input.into()).into()
}
