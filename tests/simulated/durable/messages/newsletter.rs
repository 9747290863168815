//! "Many receivers" in `docs/guide/recipes.md`. Its test is too slow for a doc test.

use noex::store::Store;
use noex::testing::{crash_at_each_commit, quiet};

include!("../../../programs/newsletter.rs");

#[tokio::test(start_paused = true)]
async fn each_reader_gets_the_newsletter_once_despite_a_crash_at_each_commit() {
    let host_all = async || {
        Newsletter::host(()).await.unwrap();
        Reader::host(()).await.unwrap();
    };
    crash_at_each_commit(host_all, async || {
        let news = Newsletter::of("news");
        for reader in 0..5 {
            news.subscribe(reader).once().await.unwrap();
        }
        news.publish("hello".into()).once().await.unwrap();
        quiet().await;
        let store = Store::current().unwrap();
        for reader in 0..5 {
            let stored = store.read::<Reader>(reader).await.unwrap();
            assert_eq!(stored.unwrap().texts, ["hello"]);
        }
    })
    .await;
}
