//! The tools that the model can use. Replace them with requests to your own services.

use noex::job::{Failure, StepId};
use noex::prelude::*;

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Tool {
    Search(String),
    Refund(u64),
}

impl Tool {
    pub(crate) const fn needs_approval(&self) -> bool {
        matches!(self, Self::Refund(_))
    }

    /// `id` is the same in each attempt. Send it as the idempotency key of a request.
    #[expect(clippy::unused_async, reason = "a real tool waits for its service")]
    pub(crate) async fn run(&self, id: StepId) -> Result<String, Failure> {
        tracing::info!(tool = ?self, %id, "using a tool");
        Ok(match self {
            // An output can have up to 2 MiB.
            Self::Search(words) => format!("A page about {words:.20}.\n").repeat(15_000),
            Self::Refund(order) => format!("Order {order} is refunded."),
        })
    }
}
