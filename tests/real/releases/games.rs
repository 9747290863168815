//! Crashes of dynamic children's hosts, while some of them run the latest release.

use noex_testkit::eventually_within;

use super::program::{Program, Release};
use crate::placement::games::{Arena, CAREFUL, PLAIN, TIMEOUT};

const GAMES: usize = 9;

#[tokio::test]
#[ignore = "takes long, and needs the latest release: `scripts/releases.sh node`"]
async fn contract_c97_young_children_outlast_a_crash_in_an_upgrade_and_the_way_back() {
    let old = Release::latest().program().path;
    let new = Program::current().path;
    let mut arena = Arena::new(&old);
    let olds = [(); 3].map(|()| arena.join(&old, CAREFUL));
    for number in 0..GAMES {
        let kind = ["game", "tree", "timed"][number % 3];
        assert_eq!(arena.ask(&format!("add {kind}{number}")), "done");
    }

    // An old host crashes between new ones, which then add their counts to the claims.
    let mut news = Vec::new();
    for host in &olds[..2] {
        news.push(arena.join(&new, CAREFUL));
        assert!(arena.host(host).terminate(TIMEOUT).await.success());
    }
    arena.all_run(GAMES).await;
    arena.host(&olds[2]).kill();
    arena.all_run(GAMES).await;
    assert_eq!(arena.logged("delaying the next start"), [""; 0]);

    // The old client, and the old hosts of the way back, get those claims.
    arena.start("tree100");
    assert_eq!(arena.ask("add task"), "done");
    for host in &news {
        arena.join(&old, CAREFUL);
        assert!(arena.host(host).terminate(TIMEOUT).await.success());
    }
    arena.all_run(GAMES + 1).await;
    assert_eq!(arena.starts_of("task"), 1);
    for row in arena.rows() {
        assert_eq!(arena.ask(&format!("place {}", row.id)), row.node);
    }
}

#[tokio::test]
#[ignore = "takes long, and needs the latest release: `scripts/releases.sh node`"]
async fn contract_c97_a_task_runs_at_most_once_beside_a_host_of_the_latest_release() {
    let old = Release::latest().program().path;
    let new = Program::current().path;
    for (first, next) in [(&old, &new), (&new, &old)] {
        let mut arena = Arena::new(&old);
        let host = arena.join(first, CAREFUL);
        assert_eq!(arena.ask("add task"), "done");
        assert_eq!(arena.ask("add game"), "done");
        arena.join(next, CAREFUL);
        arena.host(&host).kill();

        arena.all_run(1).await;
        assert_eq!(arena.rows()[0].id, "game");
        assert_eq!(arena.starts_of("task"), 1);
    }
}

#[tokio::test]
#[ignore = "takes long, and needs the latest release: `scripts/releases.sh node`"]
async fn a_host_without_the_option_repeats_a_task_that_should_run_at_most_once() {
    let old = Release::latest().program().path;
    let mut arena = Arena::new(&old);
    let careful = arena.join(&Program::current().path, CAREFUL);
    assert_eq!(arena.ask("add task"), "done");
    arena.join(&old, PLAIN);
    arena.host(&careful).kill();
    eventually_within(TIMEOUT, "it runs again", async || {
        arena.starts_of("task") == 2
    })
    .await;
}
