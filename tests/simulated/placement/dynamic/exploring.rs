//! `testing::explore` on a program with dynamic children.

use std::panic::{AssertUnwindSafe, catch_unwind};

use noex::prelude::*;
use noex::supervisor::{StartChildError, TerminateChildError};
use noex::testing::{self, Fault};
use noex_testkit::quick_or_thorough;
use test_servers::lists::secs;
use tokio::time::sleep;

use super::fleet::{child, feeds};

struct Reader(String);

#[noex::server(protocol = "reader")]
impl Reader {
    const fn init(url: String) -> Self {
        Self(url)
    }

    #[call]
    fn source(&self) -> String {
        self.0.clone()
    }

    #[call]
    fn set_source(&mut self, url: String) {
        self.0 = url;
    }
}

async fn host(_no_mock: ()) {
    let reader = |id: &str, url: String| ChildSpec::new(id, move || Reader::start(url.clone()));
    let feeds = move || DistributedSupervisor::dynamic("feeds", reader).start();
    let root = Supervisor::builder().child(ChildSpec::supervisor("feeds", feeds));
    root.start().await.unwrap();
}

async fn subscribe(id: &str, url: &str) {
    loop {
        match feeds().start_child(id, url.to_owned()).await {
            Ok(_) | Err(StartChildError::AlreadyStarted(_) | StartChildError::AlreadyPresent) => {
                return;
            }
            Err(_) => sleep(secs(1)).await,
        }
    }
}

async fn unsubscribe(id: &str) {
    while let Err(TerminateChildError::Call(_)) = feeds().terminate_child(id).await {
        sleep(secs(1)).await;
    }
}

#[tokio::test]
async fn contract_c97_a_search_passes_a_correct_program() {
    let scenario = async |()| {
        subscribe("acme", "old").await;
        subscribe("gone", "old").await;
        let _may_fail = child("acme").source().await;
        unsubscribe("gone").await;
        unsubscribe("acme").await;
        subscribe("acme", "new").await;
        let _may_fail = child("acme").source().await;
        testing::quiet().await;
        assert_eq!(child("acme").source().await.unwrap(), "new");
        assert_eq!(feeds().which_children().await.unwrap().len(), 1);
    };
    let search = testing::explore(|| (), host, scenario).faults(Fault::COMMON);
    search
        .also_with_one_host()
        .runs(quick_or_thorough(6, 100))
        .await;
}

#[test]
fn contract_c97_a_search_finds_a_setting_that_is_not_in_the_arguments() {
    let scenario = async |()| {
        subscribe("acme", "old").await;
        // The mistake: the next process gets the old arguments.
        while child("acme").set_source("new".into()).await.is_err() {
            sleep(secs(1)).await;
        }
        let _may_fail = child("acme").source().await;
        testing::quiet().await;
        let url = child("acme").source().await.unwrap();
        assert!(url == "new", "it reads the {url} feed");
    };
    let search = testing::explore(|| (), host, scenario)
        .faults([Fault::Crash])
        .runs(30);
    let failure = catch_unwind(AssertUnwindSafe(|| drop(search.into_future()))).unwrap_err();
    let report = failure.downcast::<String>().unwrap();
    for part in ["it reads the old feed", "set_source", "<- the fault"] {
        assert!(report.contains(part), "{report}");
    }
    assert!(!report.contains("noex.dynamic"), "{report}");
}
