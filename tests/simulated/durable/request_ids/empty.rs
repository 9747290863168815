//! Ids that identify no request, such as that of a missing header.

use noex::prelude::*;

use super::till::{Till, TillClient, stored, tills};

#[derive(Serialize)]
struct Named<T> {
    key: T,
}

#[derive(Serialize)]
enum Action {
    Open,
}

async fn add(id: impl Serialize) -> Result<u64, CallError> {
    Till::of(1).add(1).id(&id).await
}

#[tokio::test(start_paused = true)]
async fn an_empty_id_fails_its_call_before_anything_runs() {
    let net = tills(&["a"]).await;
    let calls = async {
        [
            add("").await,
            add(" \t\n").await,
            add(None::<String>).await,
            add(Some("")).await,
            add(()).await,
            add(noex::Bytes::new()).await,
            add(Vec::<String>::new()).await,
            add(("", None::<u64>)).await,
            add(Named { key: Some(" ") }).await,
            Till::of(1).add(1).if_exists().id("").await.map(|_| 0),
        ]
    };
    for answer in net.run_on("z", calls).await {
        let error = answer.unwrap_err();
        assert!(error.to_string().contains("the request id is empty"));
        assert_eq!(error.retry(), noex::Retry::Never);
        assert_eq!(noex::HttpStatus::http_status(&error), 400);
    }
    assert_eq!(stored(&net, "a", 1).await, None);
}

#[tokio::test(start_paused = true)]
async fn an_id_with_any_content_counts() {
    let net = tills(&["a"]).await;
    for _ in 0..2 {
        let calls = async {
            [
                add(0).await,
                add(false).await,
                add(Named { key: 0 }).await,
                add(Action::Open).await,
                add([0_u8; 16]).await,
                add(u128::MAX).await,
                add(("order 17", None::<u64>)).await,
            ]
        };
        assert_eq!(net.run_on("z", calls).await, [1, 2, 3, 4, 5, 6, 7].map(Ok));
    }
}
