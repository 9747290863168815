//! Dynamic children that misbehave on request. Each node answers the commands on its standard input
//! with a line that begins with `answer`.

use std::error::Error;
use std::time::Duration;

use noex::prelude::*;
use rustix::process::{Resource, Rlimit, setrlimit};
use tokio::sync::mpsc;
use tokio::time::sleep;

type Outcome<T = ()> = Result<T, Box<dyn Error>>;

struct Game;

#[noex::server(protocol = "release-game")]
impl Game {
    fn init(id: String, cx: &mut Context<Self>) -> Self {
        println!("started {id}");
        if id == "bomb" {
            cx.cast_after(Duration::from_secs(12), GameCast::Abort);
        }
        Self
    }

    #[call]
    fn place(&self, cx: &mut Context<Self>) -> String {
        cx.node().id().name().to_owned()
    }

    #[cast]
    async fn note(&self, number: u32) {
        sleep(Duration::from_millis(30)).await;
        println!("noted {number}");
    }

    #[cast]
    fn crash(&self) {
        std::panic::resume_unwind(Box::new("on request"));
    }

    #[cast]
    fn abort(&self) {
        let no_core_dump = Rlimit {
            current: Some(0),
            maximum: Some(0),
        };
        setrlimit(Resource::Core, no_core_dump).unwrap();
        std::process::abort();
    }
}

/// The id says what a child is. Its server also has the id as a global name.
fn describe(id: &str, (): ()) -> ChildSpec {
    let name = id.to_owned();
    let start = move || Game::start(name.clone()).name(Global(name.clone()));
    let worker = match id.trim_end_matches(char::is_numeric) {
        "tree" => ChildSpec::new(id, start),
        "timed" => ChildSpec::new(id, move || start().timeout(Duration::from_secs(2))),
        "task" => {
            let id = id.to_owned();
            return ChildSpec::task(id.clone(), move || {
                let id = id.clone();
                async move {
                    println!("started {id}");
                    std::future::pending::<()>().await;
                }
            });
        }
        _ => return ChildSpec::new(id, start),
    };
    ChildSpec::supervisor(id, move || {
        Supervisor::builder().child(worker.clone()).start()
    })
}

pub(crate) async fn run(task: &str) -> Outcome {
    let games = DistributedSupervisor::dynamic("games", describe).move_after(3);
    match task {
        "games-client" => {}
        "games-host" => drop(games.start().await?),
        "games-careful-host" => drop(games.detect_late_aborts().at_most_once().start().await?),
        other => return Err(format!("there is no task `{other}`").into()),
    }

    let (tx, mut commands) = mpsc::channel(1);
    std::thread::spawn(move || {
        for line in std::io::stdin().lines() {
            tx.blocking_send(line.unwrap()).unwrap();
        }
    });
    println!("running");
    loop {
        let command = tokio::select! {
            command = commands.recv() => command,
            () = shutdown_signal() => None,
        };
        let Some(command) = command else {
            return Ok(());
        };
        match obey(&command).await {
            Ok(answer) => println!("answer {answer}"),
            Err(error) => println!("answer error: {error}"),
        }
    }
}

async fn obey(command: &str) -> Outcome<String> {
    let games = DynamicChildren::<()>::of("games");
    let (verb, id) = command.split_once(' ').unwrap_or((command, ""));
    let game = Game::at(Global(id.to_owned()));
    match verb {
        "add" => _ = games.start_child(id, ()).await?,
        "start" => {
            games.start_child(id, ()).await?;
            return Ok(game.place().await?);
        }
        "place" => return Ok(game.place().await?),
        "crash" => game.crash()?,
        "list" => {
            let mut rows = Vec::new();
            for child in games.which_children().await? {
                let node = child.node.as_ref().map_or("", NodeId::name);
                rows.push(format!("{}/{node}/{:?}", child.id, child.state));
            }
            return Ok(rows.join(";"));
        }
        "stream" => {
            for number in 0..400 {
                let _may_have_no_holder = game.note(number);
                sleep(Duration::from_millis(20)).await;
            }
        }
        other => return Err(format!("there is no command `{other}`").into()),
    }
    Ok("done".into())
}
