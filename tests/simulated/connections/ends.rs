//! How a connection ends, and what its client can find out.

use futures_util::future::join_all;
use noex::ConnectionEnd::{Closed, Deleted, Failed, Refused};
use noex::prelude::*;
use noex::testing::{TestCluster, cluster};
use noex::{Connection, ConnectionEnd};

use crate::support::{Door, Room, RoomClient, count, join, next, with_hosts};

/// Returns why a connection has ended, and whether it may have missed values.
const fn end_of<T: noex::Wire + Clone>(events: &Connection<T>) -> (Option<ConnectionEnd>, bool) {
    (events.end_reason(), events.may_have_missed_values())
}

#[tokio::test(start_paused = true)]
async fn contract_c90_a_client_can_tell_a_close_a_refusal_and_a_deletion_apart() {
    let net = with_hosts(&["b"], 0).await;
    let _current = net.node("a").enter();
    let room = Room::of(1_u32);
    let mut kicked = join(1, 1).await;
    let mut refused = join(1, 2).await;
    let mut lagging = join(1, 3).await;
    assert_eq!(end_of(&kicked), (None, false));

    room.kick(1).await.unwrap();
    assert_eq!(kicked.recv().await, Ok(None));
    assert_eq!(end_of(&kicked), (Some(Closed), false));
    assert_eq!(kicked.take_refusal::<String>(), None);

    room.set_door(Door::Refuses).await.unwrap();
    room.stop().await.unwrap();
    assert_eq!(refused.recv().await, Ok(None));
    assert_eq!(end_of(&refused), (Some(Refused), true));
    assert_eq!(refused.take_refusal::<u32>(), None);
    assert_eq!(refused.take_refusal(), Some("2 is banned".to_owned()));

    room.set_door(Door::Open).await.unwrap();
    let mut attentive = join(1, 4).await;
    room.add(1, 0).await.unwrap();
    room.delete().await.unwrap();
    assert_eq!(next(&mut attentive).await, count(1));
    for (events, has_missed) in [(&mut attentive, false), (&mut lagging, true)] {
        assert_eq!(events.recv().await, Ok(None));
        assert_eq!(end_of(events), (Some(Deleted), has_missed));
    }
}

/// Its state is lost with its process.
struct Tokens;

#[noex::server(entity, protocol = "tokens")]
impl Tokens {
    const fn init(_number: u32) -> Self {
        Self
    }

    #[connect]
    const fn read(&self) -> u32 {
        0
    }

    #[call]
    fn write(&self, token: u32, cx: &mut Context<Self>) {
        assert_ne!(token, 0, "a bad token");
        cx.push_all(&token);
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c90_a_stream_whose_entity_has_vanished_ends_with_an_error() {
    for fault in ["panic", "deployment", "kill"] {
        let net = cluster(3).await;
        let _current = net.node("a").enter();
        net.run_on("b", Tokens::host(())).await.unwrap();
        let answer = Tokens::of(1_u32);
        answer.write(1).await.unwrap();
        let mut tokens = answer.read().if_exists().await.unwrap().unwrap();
        answer.write(2).await.unwrap();
        assert_eq!([next(&mut tokens).await, next(&mut tokens).await], [0, 2]);

        net.run_on("c", Tokens::host(())).await.unwrap();
        match fault {
            "panic" => drop(answer.write(0).await.unwrap_err()),
            "deployment" => net.stop("b").await,
            _ => net.kill("b"),
        }
        assert_eq!(tokens.recv().await, Err(CallError::NoProcess), "{fault}");
        assert_eq!(end_of(&tokens), (Some(Failed), true));
    }
}

/// Returns how many of 64 rooms answer a call from "a", and how many accept a client.
async fn try_rooms(net: &TestCluster) -> (usize, usize) {
    let try_room = async |number: u32| {
        let room = Room::of(number);
        (room.listed().await.is_ok(), room.join(1).await.is_ok())
    };
    let outcomes = net.run_on("a", join_all((0..64).map(try_room))).await;
    let answered = outcomes.iter().filter(|(answers, _)| *answers).count();
    let accepted = outcomes.iter().filter(|(_, accepts)| *accepts).count();
    (answered, accepted)
}

#[tokio::test(start_paused = true)]
async fn all_rooms_treat_the_clients_of_a_stopping_node_alike() {
    let net = with_hosts(&["b"], 0).await;
    let _one_receiver_runs = net.run_on("a", join(1, 1)).await;
    let node = net.node("a").local().clone();

    node.drain();
    assert_eq!(try_rooms(&net).await, (64, 64));

    // No time is left, so this kills all but the registry.
    let registry = node.whereis(noex::registry::Registry::SERVER_NAME);
    let no_time = std::time::Duration::ZERO;
    node.stop_processes_except(registry, no_time, no_time).await;
    let (_, accepted) = try_rooms(&net).await;
    assert_eq!(accepted, 0);
}
