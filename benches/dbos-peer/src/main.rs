//! Runs workflows of empty steps with DBOS, and prints how many are done in a second. The
//! benchmark of noex-store starts it: `dbos-peer URL CALLERS COUNT STEPS`.

use std::env;
use std::time::Instant;

use dbos::{Config, DBOS, WorkflowRef};
use sqlx::{Connection, PgConnection};
use tokio::task::JoinSet;

const POOL_SIZE: u32 = 16;
const STEP_RESULT_SIZE: usize = 100;

/// Returns how many bytes its steps have returned.
async fn run_steps(steps: usize) -> dbos::Result<usize> {
    let mut size = 0;
    for _step in 0..steps {
        let step = dbos::step("empty", || async { Ok("x".repeat(STEP_RESULT_SIZE)) });
        size += step.await?.len();
    }
    Ok(size)
}

#[tokio::main]
async fn main() {
    let arguments = Vec::from_iter(env::args().skip(1));
    let [url, callers, count, steps] = &arguments[..] else {
        panic!("the arguments are URL CALLERS COUNT STEPS");
    };
    let [callers, count, steps] = [callers, count, steps].map(|text| text.parse().unwrap());
    let mut connection = PgConnection::connect(url).await.unwrap();
    // Each run begins with new tables.
    let drop_tables = sqlx::query("DROP SCHEMA IF EXISTS dbos CASCADE");
    drop_tables.execute(&mut connection).await.unwrap();
    // Its other settings are for queues, messages and polling, which these workflows don't use. It
    // makes its own pool, so the test of a connection before each request can't be switched off.
    let dbos = DBOS::new(Config {
        max_connections: POOL_SIZE,
        app_version: Some(env!("CARGO_PKG_VERSION").to_owned()),
        ..Config::new("dbos-peer", url)
    });
    let workflow = dbos.register_workflow("steps", run_steps).unwrap();
    dbos.launch().await.unwrap();
    // This opens the connections, and prepares the statements.
    let warm_up = usize::max(count / 10, 1);
    run_workflows(&workflow, callers, warm_up, steps).await;
    let began = Instant::now();
    run_workflows(&workflow, callers, count, steps).await;
    let elapsed = began.elapsed();
    // A step outside of a workflow would run without being stored.
    let stored = stored_steps(&mut connection).await;
    assert_eq!(stored, (warm_up + count) * steps);
    println!("{}", count as f64 / elapsed.as_secs_f64());
    dbos.shutdown().await;
}

/// Runs `count` workflows. Each caller waits for a stored result before it starts the next.
async fn run_workflows(
    workflow: &WorkflowRef<usize, usize>,
    callers: usize,
    count: usize,
    steps: usize,
) {
    let mut tasks = JoinSet::new();
    for caller in 0..callers {
        let workflow = workflow.clone();
        tasks.spawn(async move {
            for _workflow in (caller..count).step_by(callers) {
                // This makes a new id, and runs the workflow in this process. With a queue, both
                // the start and the result would wait for a poll.
                let size = workflow.run(steps).await.unwrap();
                assert_eq!(size, steps * STEP_RESULT_SIZE);
            }
        });
    }
    tasks.join_all().await;
}

/// Counts the stored steps of the workflows that have succeeded.
async fn stored_steps(connection: &mut PgConnection) -> usize {
    let sql = "SELECT count(*) FROM dbos.operation_outputs \
               JOIN dbos.workflow_status USING (workflow_uuid) WHERE status = 'SUCCESS'";
    let count = sqlx::query_scalar::<_, i64>(sql).fetch_one(connection);
    count.await.unwrap().try_into().unwrap()
}
