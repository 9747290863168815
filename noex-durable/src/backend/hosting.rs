//! Pure: what a tool needs to tell from the rows of claims which nodes host a type. This is not
//! part of the public API.

use noex_core::codec::decode_value;
use noex_registry::HostName;
use serde::Deserialize;

/// Returns the name of the hosts of an entity type. The key of a host in the roster ends with it,
/// and the claims of its slots begin with it.
#[must_use]
pub fn host_name(protocol: &str) -> String {
    HostName::Entities { protocol }.to_string()
}

/// Returns the name in the `data` of a node's row in the roster.
#[must_use]
pub fn node_name(data: &[u8]) -> Option<String> {
    #[derive(Deserialize)]
    struct Entry {
        node: String,
    }

    Some(decode_value::<Entry>(data).ok()?.node)
}
