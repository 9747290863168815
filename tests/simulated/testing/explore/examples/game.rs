//! `examples/game`, without its sockets.

#[path = "../../../../../examples/game/arena.rs"]
pub(crate) mod arena;
#[path = "../../../../../examples/game/game.rs"]
mod entity;
#[path = "../../../../../examples/game/scoreboard.rs"]
pub(crate) mod scoreboard;

use std::time::Duration;

use noex::ConnectionEnd;
use noex::prelude::*;
use noex::store::Store;
use noex::testing::{self, TestCluster};
use tokio::time::{Instant, sleep};

use arena::{Arena, Point, Refusal};
use entity::{Game, GameClient};
use scoreboard::Scoreboard;

const RED: u64 = 100;
const BLUE: u64 = 101;
const CORNER: Point = Point::in_arena(0.0, 0.0);

fn arena_of(players: u64) -> Arena {
    let mut arena = Arena::default();
    for token in RED..RED + players {
        arena.admit(token).unwrap();
    }
    arena
}

#[test]
fn a_view_has_nothing_that_is_in_the_dark() {
    let mut arena = arena_of(2);
    let coin = Point::in_arena(0.25, 0.5);
    arena.tick(coin);
    assert_eq!(arena.view(RED).coins, [coin]);
    assert_eq!(arena.view(BLUE).coins, []);
    assert_eq!(arena.view(BLUE).players[0].position, None);
}

#[test]
fn a_player_stays_in_the_arena() {
    let mut arena = arena_of(1);
    arena.steer(RED, Point::in_arena(f64::MIN, -1.0));
    for _ in 0..100 {
        arena.tick(CORNER);
    }
    assert_eq!(arena.view(RED).players[0].position, Some(CORNER));
}

#[test]
fn a_seat_is_kept_until_the_last_tick_of_its_grace() {
    let mut arena = arena_of(4);
    for (ticks, admitted) in [(599, Ok(())), (600, Err(Refusal::TooLate))] {
        for _ in 0..ticks {
            arena.begin_grace(&[BLUE, BLUE + 1, BLUE + 2]);
            arena.tick(CORNER);
        }
        assert_eq!(arena.admit(7), Err(Refusal::Full));
        assert_eq!(arena.admit(RED), admitted);
    }
    assert!(!arena.is_over());
}

async fn host(net: &TestCluster, node: &str) -> Store {
    let store = net.open_store(node).await.unwrap();
    net.run_on(node, Game::host(())).await.unwrap();
    net.run_on(node, Scoreboard::host(())).await.unwrap();
    store
}

#[tokio::test(start_paused = true)]
async fn the_last_player_wins_once_after_30_seconds_of_20_frames() {
    let net = testing::cluster(1).await;
    let store = host(&net, "a").await;
    let play = async {
        let game = Game::of(1);
        game.open(RED).await.unwrap().unwrap();
        let mut blue = game.join(BLUE).await.unwrap().unwrap();
        let start = Instant::now();
        let mut frames = 0;
        while blue.recv().await.unwrap().is_some() {
            frames += 1;
        }
        assert_eq!(start.elapsed().as_secs(), 30);
        assert!((600..620).contains(&frames), "{frames}");

        let stranger = game.join(7).await.unwrap();
        assert_eq!(stranger.err(), Some(Refusal::Over));
        sleep(Duration::from_mins(11)).await;
        noex::cast_wait(&game)
            .steer(BLUE, CORNER)
            .if_exists()
            .await
            .unwrap();
        assert!(game.join(RED).if_exists().await.unwrap().is_none());
        testing::delivered().await;
    };
    net.run_on("a", play).await;

    let results = store.log::<Scoreboard>(()).after(0, 9).await.unwrap();
    let winners = results.iter().map(|(_, entry)| entry.outcome.winner);
    assert_eq!(Vec::from_iter(winners), [1]);
}

#[tokio::test(start_paused = true)]
async fn a_player_that_lags_in_a_deployment_gets_the_result() {
    let net = testing::cluster(3).await;
    host(&net, "b").await;
    let _current = net.node("a").enter();
    let game = Game::of(1);
    game.open(RED).await.unwrap().unwrap();
    let mut lagging = game.join(RED).await.unwrap().unwrap();
    let mut blue = game.join(BLUE).await.unwrap().unwrap();

    host(&net, "c").await;
    let play = async { while blue.recv().await.unwrap().is_some() {} };
    tokio::join!(net.stop("b"), play);

    let mut outcome = None;
    while let Some(frame) = lagging.recv().await.unwrap() {
        outcome = frame.outcome;
    }
    assert_eq!(lagging.end_reason(), Some(ConnectionEnd::Closed));
    assert_eq!(outcome.unwrap().winner, 1);
}

#[tokio::test(start_paused = true)]
async fn a_match_that_loses_its_node_and_its_players_is_deleted() {
    let net = testing::cluster(2).await;
    host(&net, "a").await;
    net.run_on("a", Game::of(1).open(RED))
        .await
        .unwrap()
        .unwrap();
    net.kill("a");
    let store = host(&net, "b").await;
    assert!(store.read::<Game>(1).await.unwrap().is_some());

    sleep(Duration::from_mins(2)).await;
    assert!(store.read::<Game>(1).await.unwrap().is_none());
}
