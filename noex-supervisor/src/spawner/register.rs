//! `register_server!`: registers a server type, so that other nodes can start such servers.

/// Registers a server type, so that other nodes can start servers of that type on this node.
///
/// The type is identified by its [`protocol`](noex_gen_server::GenServer::protocol) name. Its
/// `Args` must implement [`Wire`](noex_core::Wire). Call the macro once, next to the type's
/// definition, in every program that runs servers of this type. The macro also accepts any other
/// type that implements [`RemoteStart`](crate::RemoteStart).
///
/// # Examples
/// ```
/// struct Worker;
///
/// #[noex::server]
/// impl Worker {
///     fn init() -> Self {
///         Self
///     }
/// }
///
/// noex::supervisor::register_server!(Worker);
/// # fn main() {}
/// ```
#[macro_export]
macro_rules! register_server {
    ($server:ty) => {
        $crate::__private::inventory::submit! {
            $crate::__private::ServerType::of::<$server>()
        }
    };
}
