//! Starting servers on other nodes: the registered server types, and the server that starts them.
//!
//! A remote child is an ordinary child whose pid belongs to another node. Links, monitors and exit
//! signals already work across nodes, so the supervisor applies its strategies unchanged. Each
//! spawner joins one group per registered type, and the members of that group are the candidate
//! nodes.
//!
//! The supervisor's node announces its names before the request, and the child's node before the
//! reply, each for at most 500 ms. So an `init` finds the sibling that started just before it.
//!
//! A stopping node shuts down the processes with a remote parent like its roots, but with a
//! distinct exit reason. So `terminate` runs, a transient child does not look finished, and a
//! deployment counts as no failure.

mod register;
mod remote_start;
mod child_request;
mod boundary;
mod server_type;
mod hosted_child;
mod server;

pub use child_request::{ChildReply, ChildRequest};
pub use remote_start::RemoteStart;
pub use server::{Spawner, SpawnerCall};
pub use server_type::ServerType;

pub(crate) use child_request::group_of;
pub(crate) use server_type::encode_args;
