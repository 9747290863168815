//! A network and a resolver for one test, in which nodes can be started.

use noex_testkit::Namespace;

/// The address that the system selects for connections to other machines. The namespace has a route
/// for such connections, but no other machine can be reached.
pub(crate) const OWN_ADDRESS: &str = "10.244.1.7";

/// The name of [`OWN_ADDRESS`] in the hosts file, like that of the first pod of a headless service.
pub(crate) const POD_NAME: &str = "shop-0.shop-headless.default.svc.cluster.local";

/// The address of the name server for processes in the namespace.
pub(crate) const NAME_SERVER: &str = "127.0.0.53:53";

/// Creates a network with nothing but loopback, and a resolver that only uses [`NAME_SERVER`].
pub(crate) fn with_resolver() -> Namespace {
    let namespace = Namespace::create();
    let resolver = "nameserver 127.0.0.53\noptions timeout:2 attempts:2\n";
    namespace.set_etc_file("resolv.conf", resolver);
    namespace.set_etc_file("nsswitch.conf", "hosts: files dns\n");
    let hosts = format!("127.0.0.1 localhost\n{OWN_ADDRESS}\t{POD_NAME}\tshop-0\n");
    namespace.set_etc_file("hosts", &hosts);
    namespace.run(&format!(
        "ip address add {OWN_ADDRESS} dev lo
         ip route add default dev lo src {OWN_ADDRESS}"
    ));
    namespace
}
