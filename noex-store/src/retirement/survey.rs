//! `Survey`: which clients of a store may host a type.
//!
//! A renewed lease without a row in the roster is a reason to refuse, because it can belong to a
//! node without a network, which has idle entities. A lease that has expired is removed before the
//! first deletion, so that a frozen node can't write its states again.

use std::time::Duration;

use noex_durable::backend::Beat;
use tokio::time::sleep;

use super::{Retire, RetirementError};

/// A lease has expired if it stands still in this many polls. That is longer than the time after
/// which a node stops relying on its lease.
const POLLS: u32 = 16;
const POLL_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Debug, Default)]
pub(crate) struct Survey {
    pub(crate) clients: Vec<Client>,
    /// The sum of the versions of the type's claims. It rises before a node that had none of them
    /// runs an entity or a job.
    pub(crate) claim_writes: u64,
}

/// A node or a tool with a lease.
#[derive(Debug)]
pub(crate) struct Client {
    pub(crate) beat: Beat,
    /// `None` if it is not in the roster, and so does not say what it hosts.
    pub(crate) name: Option<String>,
    pub(crate) is_host: bool,
}

impl Survey {
    /// Fails if a running client may host the type `owner`. Otherwise returns a survey with only
    /// the clients that have crashed.
    pub(super) async fn of_crashed(
        store: &(impl Retire + Sync + ?Sized),
        owner: &str,
    ) -> Result<Self, RetirementError> {
        let mut survey = store.survey(owner).await?;
        let first = Vec::from_iter(survey.clients.iter().map(|client| client.beat));
        let stands_still = |client: &Client| first.contains(&client.beat);
        // A node that is starting has a lease shortly before it is in the roster.
        let is_unclear = |client: &Client| stands_still(client) || client.name.is_none();
        for _poll in 0..POLLS {
            if !survey.clients.iter().any(is_unclear) {
                break;
            }
            sleep(POLL_INTERVAL).await;
            survey = store.survey(owner).await?;
        }

        for running in survey
            .clients
            .extract_if(.., |client| !stands_still(client))
        {
            match running.name {
                Some(name) if running.is_host => return Err(RetirementError::Hosted(name)),
                Some(_) => {}
                None => return Err(RetirementError::UnknownClient),
            }
        }
        Ok(survey)
    }
}
