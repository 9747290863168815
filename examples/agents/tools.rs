//! The tools that the model can use. Replace them with requests to your own services.

use std::time::Duration;

use noex::job::{Failure, StepId};
use noex::prelude::*;

/// Long enough to cancel the turn, or delete the session, while a search runs.
pub(crate) const SEARCH_TIME: Duration = Duration::from_secs(1);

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
    pub(crate) async fn run(&self, id: StepId) -> Result<String, Failure> {
        tracing::info!(tool = ?self, %id, "using a tool");
        Ok(match self {
            Self::Search(words) => {
                tokio::time::sleep(SEARCH_TIME).await;
                // An output can have up to 2 MiB.
                format!("A page about {words:.20}.\n").repeat(15_000)
            }
            Self::Refund(order) => format!("Order {order} is refunded."),
        })
    }
}
