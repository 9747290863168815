//! The macros of noex. The generated code only refers to paths in the `noex` crate.
//!
//! This crate is part of `noex`. Programs depend on `noex`, not on this crate.
//!
//! This crate deals with Rust syntax and the paths that `noex` exports. It is independent of the
//! other noex crates, and does not resolve user types: the compiler checks those in the generated
//! code.

mod crate_path;
mod conditions;
mod guide;
mod local_message;
mod main_fn;
mod protocol;
mod server;
mod wire_name;

use proc_macro::TokenStream;
use proc_macro2::TokenStream as Tokens;
use quote::quote;

use crate_path::CratePath;

/// Starts the runtime, logging, and the node with its cluster, in that order. Your function runs as
/// soon as the cluster is running.
///
/// Logging and the node are configured by environment variables, unless you name your own functions
/// in the `logging` and `config` arguments.
///
/// The node shuts down when your function returns, or on SIGTERM or SIGINT. It hands over its
/// cluster-wide names, finishes in-flight calls, stops its servers and leaves the cluster. After a
/// signal, the exit code is 0. Otherwise, the exit code depends on your function's result.
///
/// The node also shuts down gracefully, but with exit code 1, if a supervisor that was started
/// without a link gives up because its children fail too often. Without a link, there is no parent
/// supervisor to restart those children.
///
/// Panics are logged in the same format as all other log lines. Unless your program has set up its
/// own logging, noex replaces any earlier panic hook, such as one set by a `main` that calls this
/// function.
///
/// If `NOEX_STORE` is set, that store is opened before your function runs; see `noex::store`. With
/// `NOEX_CHECK_STORE=1`, the program only checks that it can load the stored states. It then exits
/// without starting a node or running your function.
///
/// If noex's `cluster` feature is disabled, the node has no networking.
///
/// The argument `worker_threads = N` sets the number of worker threads. Without it, the number
/// comes from the `TOKIO_WORKER_THREADS` environment variable. The default is one per CPU core, but
/// at least two. If you renamed the `noex` dependency, pass its path, as in `crate = actors`.
///
/// The `config` function is not async, but it can fetch a secret with
/// `tokio::runtime::Handle::current().block_on(…)`.
#[proc_macro_attribute]
pub fn main(arguments: TokenStream, function: TokenStream) -> TokenStream {
    with_path(arguments, |arguments| {
        main_fn::expand(arguments, function.into())
    })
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
    let given = Tokens::from(arguments.clone());
    let block = block.into();
    with_path(arguments, |arguments| {
        conditions::split(&quote! { #[__noex::server(#given)] }, &block)
            .unwrap_or_else(|| server::expand(&arguments, &block))
    })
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
    let given = Tokens::from(arguments.clone());
    let item = item.into();
    with_path(arguments, |arguments| {
        conditions::split(&quote! { #[__noex::protocol(#given)] }, &item)
            .unwrap_or_else(|| protocol::expand(arguments, &item))
    })
}

/// The derive implements `Serialize` and `Deserialize`, both of which always return an error. If
/// you renamed the `noex` dependency, add its path, as in `#[local_message(crate = actors)]`.
#[proc_macro_derive(LocalMessage, attributes(local_message))]
pub fn local_message(item: TokenStream) -> TokenStream {
    syn::parse(item)
        .and_then(|input| local_message::expand(&input))
        .unwrap_or_else(syn::Error::into_compile_error)
        .into()
}

/// Generates `impl Accepts` for a server. Called by the macro that `#[noex::protocol]` generates.
#[doc(hidden)]
#[proc_macro]
pub fn implement(input: TokenStream) -> TokenStream {
    with_path(input, protocol::implement)
}

/// Generates the module `noex::guide` from `docs/guide/`. Only called while rustdoc documents `noex`.
#[doc(hidden)]
#[proc_macro]
pub fn guide(_input: TokenStream) -> TokenStream {
    let unreadable = |error| {
        let message = format!("cannot read docs/guide: {error}");
        quote! { ::core::compile_error!(#message); }
    };
    guide::expand().unwrap_or_else(unreadable).into()
}

/// Only runs outside of a server or a protocol. Their macros remove this marker.
#[doc(hidden)]
#[proc_macro_attribute]
pub fn call(_arguments: TokenStream, function: TokenStream) -> TokenStream {
    misplaced("call", function)
}

/// See [`macro@call`].
#[doc(hidden)]
#[proc_macro_attribute]
pub fn cast(_arguments: TokenStream, function: TokenStream) -> TokenStream {
    misplaced("cast", function)
}

fn misplaced(marker: &str, function: TokenStream) -> TokenStream {
    let advice = format!(
        "#[{marker}] only works in the block with #[noex::server], and a server has one such block: \
         move this handler there, or remove the marker and call the method from a handler"
    );
    let function = Tokens::from(function);
    quote! { ::core::compile_error!(#advice); #function }.into()
}

/// Runs `expand` with the arguments except `crate = …`, and puts the path of the crate into its
/// result, in which `__noex` stands for it.
fn with_path(arguments: TokenStream, expand: impl FnOnce(Tokens) -> Tokens) -> TokenStream {
    match CratePath::take(arguments.into()) {
        Ok((path, others)) => path.insert(expand(others)).into(),
        Err(error) => error.into_compile_error().into(),
    }
}
