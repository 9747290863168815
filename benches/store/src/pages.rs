//! The pages that each statement reads in PostgreSQL, with N and with 10 N rows of each shape.

use test_stores::growth::{Cost, PageCounter, Requests};

pub(crate) async fn measure(rows: u64) {
    let small = Box::pin(costs(rows)).await;
    let large = Box::pin(costs(10 * rows)).await;

    println!(
        "pages of each statement (and how often it ran), with {rows} and {} rows",
        10 * rows
    );
    let figure = |cost: &Cost| format!("{} ({})", cost.pages, cost.runs);
    for costs in large.chunk_by(|one, next| one.request == next.request) {
        println!("{}", costs[0].request);
        for cost in costs {
            let before = cost.find_in(&small).map(figure).unwrap_or_default();
            println!(
                "{before:>14} {:>14}  {}",
                figure(cost),
                excerpt(&cost.statement)
            );
        }
    }
}

async fn costs(rows: u64) -> Vec<Cost> {
    let counter = PageCounter::start().await;
    let url = counter.server.url();
    let mut costs = Requests::prepare(&counter, &url, rows).await.run().await;

    counter.server.psql("CREATE DATABASE target");
    let target = format!("{}/target", url.rsplit_once('/').unwrap().0);
    Box::pin(noex_store::copy(&url, &target, &|_| {}))
        .await
        .unwrap();
    costs.extend(counter.take("copy the store"));

    for are_on in [true, false] {
        Box::pin(noex_store::set_patches(&url, are_on))
            .await
            .unwrap();
    }
    costs.extend(counter.take("turn patches on and off"));
    costs
}

/// Returns the start of a statement, and the tables that it names.
fn excerpt(statement: &str) -> String {
    let mut tables = vec![
        "lease", "state", "receipt", "message", "log", "trim", "view",
    ];
    tables.retain(|table| statement.contains(&format!(".noex_{table}")));
    let start = statement.trim_start_matches("SELECT * FROM (").trim_start();
    format!("{start:.50}… [{}]", tables.join(", "))
}
