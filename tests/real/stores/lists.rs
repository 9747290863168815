//! The lists of `docs/guide/views.md`, with a file and with PostgreSQL.

use futures_util::future::join_all;
use noex::prelude::*;
use noex::store::Store;
use noex_testkit::PostgresServer;
use tokio_postgres::Client;

#[derive(Serialize, Deserialize)]
struct Ticket {
    number: u32,
    status: String,
}

#[derive(Serialize, Deserialize)]
struct Line {
    number: u32,
    status: String,
}

#[noex::server(entity, durable, protocol = "ticket")]
impl Ticket {
    const fn init(number: u32) -> Self {
        let status = String::new();
        Self { number, status }
    }

    #[call]
    fn set_status(&mut self, status: String) {
        self.status = status;
    }

    #[view]
    fn view(&self) -> Line {
        Line {
            number: self.number,
            status: self.status.clone(),
        }
    }
}

async fn list(status: &str, mut after: Option<u32>) -> anyhow::Result<Vec<Line>> {
    let store = Store::current()?;
    let mut page = Vec::new();
    while page.len() < 20 {
        let views = store.views::<Ticket>(after).await?;
        if views.is_empty() {
            break;
        }
        for (key, line) in views {
            after = Some(key);
            if line.status == status {
                page.push(line);
            }
        }
    }
    page.truncate(20);
    Ok(page)
}

async fn list_with_sql(db: &Client, status: &str, after: Option<u32>) -> anyhow::Result<Vec<Line>> {
    let sql = "
        SELECT view::text FROM noex_view
        WHERE kind = 'ticket' AND view->>'status' = $1 AND (view->>'number')::bigint > $2
        ORDER BY (view->>'number')::bigint LIMIT 20";
    let after = after.map_or(-1, i64::from);
    let mut page = Vec::new();
    for row in db.query(sql, &[&status, &after]).await? {
        page.push(serde_json::from_str(row.get(0))?);
    }
    Ok(page)
}

const INDEX: &str = "
    CREATE INDEX CONCURRENTLY ticket_list
    ON noex_view ((view->>'status'), ((view->>'number')::bigint)) WHERE kind = 'ticket'";

/// Every 15th ticket is open, so the first page needs more than one result of `Store::views`.
async fn start_with_tickets(url: &str) -> Node {
    let node = Node::start_local().await;
    node.open_store(url).await.unwrap();
    Ticket::host(()).await.unwrap();
    let create = async |number: u32| {
        let status = if number.is_multiple_of(15) {
            "open"
        } else {
            "done"
        };
        let ticket = Ticket::of(number);
        ticket.set_status(status.to_owned()).once().await.unwrap();
    };
    join_all((0..320).map(create)).await;
    node
}

async fn assert_pages(open_after: impl AsyncFn(Option<u32>) -> anyhow::Result<Vec<Line>>) {
    let first = Vec::from_iter((0..300).step_by(15));
    let pages = [
        (None, first),
        (Some(285), vec![300, 315]),
        (Some(315), Vec::new()),
    ];
    for (after, expected) in pages {
        let page = open_after(after).await.unwrap();
        let numbers: Vec<u32> = page.iter().map(|line| line.number).collect();
        assert_eq!(numbers, expected);
    }
}

#[tokio::test]
async fn the_list_of_the_guide_has_filtered_pages_in_a_file() {
    let folder = tempfile::tempdir().unwrap();
    let url = format!("file:{}/data.redb", folder.path().display());
    let node = start_with_tickets(&url).await;

    assert_pages(async |after| list("open", after).await).await;
    node.stop().await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn both_lists_of_the_guide_have_the_same_pages_in_postgres() {
    let server = PostgresServer::new().await;
    let node = start_with_tickets(&server.url()).await;
    server.execute(INDEX).await;
    let db = server.client().await;

    assert_pages(async |after| list("open", after).await).await;
    assert_pages(async |after| list_with_sql(&db, "open", after).await).await;
    node.stop().await;
}
