//! `examples/import`, with a mock for its catalog.

#[path = "../../../../../examples/import/import.rs"]
mod entity;

use std::collections::BTreeSet;

use noex::prelude::*;
use noex::store::Store;
use noex::testing::{Fault, explore, quiet};

use catalog::Catalog;
use entity::{Import, ImportClient};

/// More than run at once, so that results start jobs.
const ITEMS: u64 = 53;
const REFUSED: u64 = 52;

mod catalog {
    use std::collections::BTreeSet;
    use std::io;
    use std::sync::{Arc, Mutex};

    #[derive(Clone, Default)]
    pub(crate) struct Catalog(pub(super) Arc<Mutex<BTreeSet<u64>>>);

    impl Catalog {
        pub(crate) async fn put(&self, item: u64) -> io::Result<Result<(), String>> {
            let items = self.0.clone();
            let put = async move {
                if item == super::REFUSED {
                    return Err("refused".into());
                }
                items.lock().unwrap().insert(item);
                Ok(())
            };
            noex::testing::request("put", put).await
        }
    }
}

#[tokio::test]
async fn each_item_is_imported_or_named_as_failed() {
    let host = async |catalog| _ = Import::host(catalog).await.unwrap();
    let scenario = async |catalog: Catalog| {
        for _click in 0..2 {
            assert!(Import::of(1).begin(ITEMS).once().await.unwrap());
        }
        quiet().await;

        let progress = Import::of(1).progress().await.unwrap();
        assert!(progress.is_finished());
        let log = Store::current().unwrap().log::<Import>(1);
        let entries = log.after(0, usize::MAX).await.unwrap();
        let failed: BTreeSet<u64> = entries.iter().map(|(_, entry)| entry.item).collect();
        assert_eq!(failed.len(), entries.len());
        assert_eq!(failed.len() as u64, progress.failed);
        let imported = catalog.0.lock().unwrap();
        for item in 1..=ITEMS {
            let is_known = imported.contains(&item) || failed.contains(&item);
            assert!(is_known, "item {item} is lost");
        }
    };
    let search = explore(Catalog::default, host, scenario);
    search.faults(Fault::COMMON).runs(super::runs()).await;
}
