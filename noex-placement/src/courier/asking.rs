//! How the new holder of a free item finds out what other nodes still have of it.

use std::sync::Arc;

use noex_core::sorted::SortedMap;
use noex_core::{Creation, LocalNode, task};
use tokio::time::sleep;

use super::{Answer, Contact, Courier, Key, RETRY_DELAY, Request};

/// Asks all members for the keys that they have in these slots, which have had no holder.
pub(crate) async fn ask(
    courier: &Courier,
    node: &LocalNode,
    slots: &[u16],
) -> Vec<(Key, Creation)> {
    let mut known_deposits = SortedMap::new();
    loop {
        let ask = |peer: Creation| {
            let courier = courier.to_arc();
            let own = node.clone();
            let slots = slots.to_vec();
            // A panic counts as no answer.
            (peer, task::spawn(node, ask_peer(courier, own, peer, slots)))
        };
        let asked: Vec<_> = node.peers().iter().map(|peer| ask(peer.creation)).collect();

        let mut residents = Vec::new();
        let mut is_complete = true;
        for (peer, answer) in asked {
            // The round is repeated if a key may have moved to a node that had already answered.
            is_complete &= match answer.await.unwrap_or(None) {
                Some(Answer::Residents { keys, deposits }) => {
                    residents.extend(keys.into_iter().map(|key| (key, peer)));
                    known_deposits.insert(peer, deposits).unwrap_or(0) == deposits
                }
                Some(Answer::Yes | Answer::No | Answer::Taken(_)) => false,
                None => node.node_of(peer).is_some(),
            };
        }

        if is_complete {
            return residents;
        }
        sleep(RETRY_DELAY).await;
    }
}

async fn ask_peer(
    courier: Arc<Courier>,
    node: LocalNode,
    peer: Creation,
    slots: Vec<u16>,
) -> Option<Answer> {
    match courier.contact(&node, peer).await {
        Contact::Open | Contact::Closed => {
            // If the session is lost, the next round finds out whether the node can be reached.
            courier
                .request(&node, peer, Request::Residents(slots))
                .await
                .or(Some(Answer::No))
        }
        Contact::Unknown | Contact::Greeting => None,
    }
}
