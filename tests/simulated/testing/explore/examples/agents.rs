//! `examples/agents`, with its stub of the model.

#[path = "../../../../../examples/agents/model.rs"]
mod model;
#[path = "../../../../../examples/agents/session.rs"]
mod session;

use std::time::Duration;

use noex::prelude::*;
use noex::store::Store;
use noex::testing::{Fault, explore, quiet};
use tokio::time::sleep;

use session::{End, Entry, Session, SessionClient};

#[tokio::test]
async fn each_answer_ends_once_and_has_no_gap_and_no_repeat() {
    let host = async |()| _ = Session::host(()).await.unwrap();
    let scenario = async |()| {
        let session = Session::of(1);
        // The second prompt interrupts the first answer.
        for _prompt in 0..2 {
            let ask = session.ask("count to 4".into(), "acme".into());
            ask.once().await.unwrap();
            sleep(Duration::from_millis(150)).await;
        }
        quiet().await;

        let log = Store::current().unwrap().log::<Session>(1);
        let mut answer = None;
        let mut ends = 0;
        for (_, entry) in log.after(0, usize::MAX).await.unwrap() {
            match entry {
                Entry::Prompt(_) => assert_eq!(answer.replace(String::new()), None),
                Entry::Node(_) => assert!(answer.is_some()),
                Entry::Token(token) => answer.as_mut().unwrap().push_str(&token),
                Entry::End(end) => {
                    let answer = answer.take().unwrap();
                    assert!("1 2 3 4 ".starts_with(&answer), "{answer}");
                    assert!(!matches!(end, End::Done) || answer == "1 2 3 4 ");
                    ends += 1;
                }
            }
        }
        assert_eq!(ends, 2);
    };
    explore(|| (), host, scenario)
        .faults(Fault::COMMON)
        .runs(super::runs())
        .await;
}
