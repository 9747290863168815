//! Groups, presence, publishing and connections on one node.

use std::collections::{BTreeSet, HashMap};
use std::iter;
use std::sync::Mutex;

use noex::prelude::*;
use tokio::sync::broadcast;
use tokio::task::yield_now;

use super::{tokio_call, tokio_calls_to_each, tokio_start};
use crate::Outcome;
use crate::clock::rounds;
use crate::servers::*;
use crate::suite::{Baseline, Setting, Suite, all, check};
use crate::values::{Item, Sample};

const MEMBERS: (u64, &str) = (500, "members");
const READERS: (u64, &str) = (30, "readers");

/// The number of values that are sent before the readers get their turn.
pub const BURST: u64 = 10;

pub fn add(suite: &mut Suite) {
    groups(suite);
    publishing(suite);
    connections(suite);
}

/// Returns a server that is not one of the `n` members of the group `team`.
async fn beside_team(n: u64) -> Outcome<Pid> {
    all(n, |_| Worker::start(()).name(Group("team"))).await?;
    Ok(Worker::start(()).await?.pid())
}

async fn join_and_leave(pid: Pid) -> Outcome {
    // The first yields run what the setup has queued, which takes longer than one round of warm-up.
    let timed = iter::once_with(|| rounds(1)).flatten();
    for _ in (0..1_000).chain(timed) {
        Group("team").join(pid)?;
        yield_now().await;
        check(Group("team").leave(pid), true)?;
    }
    Ok(())
}

fn groups(suite: &mut Suite) {
    suite.subject("group", Setting::Node);
    let map = &Baseline::new("a locked map of sets, and a yield", async |n| {
        let groups = Mutex::new(HashMap::from([("team", BTreeSet::from_iter(0..n))]));
        let change = |change: &dyn Fn(&mut BTreeSet<u64>) -> bool| {
            let mut groups = groups.lock().expect("nothing panics");
            check(groups.get_mut("team").map(change), Some(true))
        };
        for _ in rounds(1) {
            change(&|team| team.insert(n))?;
            yield_now().await;
            change(&|team| team.remove(&n))?;
        }
        Ok(())
    });
    let join = &suite.row("join and leave", MEMBERS, map, async |n| {
        join_and_leave(beside_team(n).await?).await
    });
    suite.row("join while somebody waits", MEMBERS, join, async |n| {
        let pid = beside_team(n).await?;
        noex::spawn(Group("team").wait_for_members(n as usize + 2));
        join_and_leave(pid).await
    });
    suite.row(
        "join beside other groups",
        (100, "groups"),
        join,
        async |n| {
            let pid = beside_team(1).await?;
            (0..n).try_for_each(|i| Group(format!("room {i}")).join(pid))?;
            join_and_leave(pid).await
        },
    );
    let each = &tokio_calls_to_each();
    suite.row("call_many", (100, "members"), each, async |n| {
        all(n, |_| ByTrait::start(()).name(Group("team"))).await?;
        for _ in rounds(n) {
            let outcome = ByTrait::call_many(Group("team"), |to| Request::Double(1, to)).await;
            check(outcome.replies.len() as u64, n)?;
        }
        Ok(())
    });
    suite.row("cast_many", (100, "members"), each, async |n| {
        let members = all(n, |_| Worker::start(()).name(Group("team"))).await?;
        for _ in rounds(n) {
            check(
                Worker::cast_many(Group("team"), || WorkerCast::Bump).len(),
                0,
            )?;
            reach(&members[0], 1).await?;
        }
        Ok(())
    });

    let present = (100, "members");
    suite.row("enter and leave", present, &tokio_start(), async |n| {
        let item = Item::sample(1);
        for _ in rounds(n) {
            let group = Group("room");
            let mut present = Vec::new();
            for _ in 0..n {
                present.push(group.enter(&item).await?);
            }
        }
        Ok(())
    });
    suite.row("watched presence", present, &tokio_call(), async |n| {
        let group = Group("room");
        let item = Item::sample(1);
        let present = all(n, |_| group.enter(&item)).await?;
        let mut watcher = group.watch::<Item>()?;
        watcher.recv().await;
        for round in rounds(1) {
            present[0].set(&Item::sample(2 + round))?;
            check(watcher.recv().await.map(|changes| changes.len()), Some(1))?;
        }
        Ok(())
    });
}

pub fn tokio_broadcast() -> Baseline {
    Baseline::new("tokio: a broadcast channel", async |n| {
        let sender = broadcast::Sender::new(64);
        let mut readers: Vec<_> = (0..n).map(|_| sender.subscribe()).collect();
        for _ in rounds(n * BURST) {
            for i in 0..BURST {
                sender.send(Item::sample(i))?;
            }
            for reader in &mut readers {
                for i in 0..BURST {
                    check(reader.recv().await?.number, i)?;
                }
            }
        }
        Ok(())
    })
}

/// In each round, `publisher` sends a burst to `n` listeners on this node.
pub async fn listen_to(publisher: &ServerRef<Worker>, n: u64) -> Outcome {
    let topic = Group("news");
    let mut readers = all(n, |_| topic.listen::<Item>()).await?;
    for _ in rounds(n * BURST) {
        publisher.publish_items("news".into(), BURST)?;
        for reader in &mut readers {
            for i in 0..BURST {
                check(reader.recv().await.ok_or("no value")??.number, i)?;
            }
        }
    }
    Ok(())
}

fn publishing(suite: &mut Suite) {
    suite.subject("publish", Setting::Node);
    suite.row("to listeners", READERS, &tokio_broadcast(), async |n| {
        listen_to(&Worker::start(()).await?, n).await
    });
    let one = &Baseline::new("tokio: a broadcast to one reader", async |_| {
        let (sender, mut reader) = broadcast::channel(64);
        for round in rounds(1) {
            sender.send(Item::sample(round))?;
            check(reader.recv().await?.number, round)?;
        }
        Ok(())
    });
    suite.row("beside other topics", (100, "topics"), one, async |n| {
        let listen = |i| async move { Group(format!("news {i}")).listen::<Item>().await };
        let mut readers = all(n, listen).await?;
        for round in rounds(1) {
            Group("news 0").publish(&Item::sample(round));
            check(readers[0].recv().await.ok_or("no value")??.number, round)?;
        }
        Ok(())
    });
    suite.row(
        "listen and drop",
        (100, "readers"),
        &tokio_call(),
        async |n| {
            let topic = Group("news");
            for _ in rounds(n) {
                all(n, |_| topic.listen::<Item>()).await?;
            }
            Ok(())
        },
    );
}

/// In each round, `room` pushes a burst to `n` connections from this node.
pub async fn pushes_of(room: &ServerRef<Worker>, n: u64) -> Outcome {
    let mut clients = all(n, |user| room.visit(user)).await?;
    for client in &mut clients {
        client.recv().await?;
    }
    for _ in rounds(n * BURST) {
        perform(room, Chore::Push, BURST).await?;
        for client in &mut clients {
            for _ in 0..BURST {
                check(client.recv().await?, Some(7))?;
            }
        }
    }
    Ok(())
}

/// In each round, one more client connects to `room`, which has `n` others, and leaves.
pub async fn visits_of(room: &ServerRef<Worker>, n: u64) -> Outcome {
    let _clients = all(n, |user| room.visit(user)).await?;
    for _ in rounds(1) {
        check(room.visit(n).await?.recv().await?, Some(n))?;
    }
    Ok(())
}

fn connections(suite: &mut Suite) {
    suite.subject("connection", Setting::Node);
    let clients = (30, "clients");
    suite.row("push_all", clients, &tokio_broadcast(), async |n| {
        pushes_of(&Worker::start(()).await?, n).await
    });
    suite.row("push to one", clients, &tokio_call(), async |n| {
        let room = Worker::start(()).await?;
        let mut clients = all(n, |user| room.visit(user)).await?;
        clients[0].recv().await?;
        for _ in rounds(1) {
            perform(&room, Chore::PushTo(0), 1).await?;
            check(clients[0].recv().await?, Some(7))?;
        }
        Ok(())
    });
    suite.row("connect and leave", clients, &tokio_start(), async |n| {
        visits_of(&Worker::start(()).await?, n).await
    });
}
