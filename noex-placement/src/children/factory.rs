//! `Factory`: makes the specification of a dynamic child from its id and its encoded arguments.

use std::fmt;
use std::sync::Arc;

use noex_core::codec::decode_value;
use noex_core::process::catch;
use noex_core::{CallError, ExitReason, Wire};
use noex_gen_server::moving::cause_of;
use noex_supervisor::ChildSpec;
use noex_supervisor::parts::PlacedSpec;

use crate::dynamic::ChildId;

type Make = dyn Fn(&str, &[u8]) -> Result<ChildSpec, CallError> + Send + Sync;

#[derive(Clone)]
pub(super) struct Factory(Arc<Make>);

impl Factory {
    pub(super) fn new<A: Wire>(
        make: impl Fn(&str, A) -> ChildSpec + Send + Sync + 'static,
    ) -> Self {
        Self(Arc::new(move |id, args| Ok(make(id, decode_value(args)?))))
    }

    /// Builds the child spec. If that fails, the returned spec reports the error at each start.
    pub(super) fn spec(&self, id: &ChildId, args: &[u8]) -> PlacedSpec {
        let cause = match catch(|| (self.0)(id, args)) {
            Ok(Ok(spec)) => return PlacedSpec::with_id(spec, Arc::clone(id)),
            Ok(Err(error)) => format!(
                "the child's arguments can't be decoded: {}",
                cause_of(&error)
            ),
            Err(panic) => format!("the closure that describes the child {panic}"),
        };
        PlacedSpec::failing(Arc::clone(id), ExitReason::error(cause))
    }
}

impl fmt::Debug for Factory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Factory")
    }
}
