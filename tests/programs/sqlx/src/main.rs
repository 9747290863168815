//! Runs transactions with sqlx. Its arguments are a URL, and `direct` or `pooled`.
//!
//! Each line of its input is `BEGIN`, `COMMIT`, `ROLLBACK`, or a statement and its parameter in
//! hexadecimal. It answers each with `ok` or an error.

use std::error::Error;
use std::io::stdin;

use sqlx::postgres::PgConnectOptions;
use sqlx::{Connection, PgConnection};

fn main() -> Result<(), Box<dyn Error>> {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    runtime.enable_all().build()?.block_on(run())
}

async fn run() -> Result<(), Box<dyn Error>> {
    let arguments = Vec::from_iter(std::env::args());
    let mut options: PgConnectOptions = arguments[1].parse()?;
    if arguments[2] == "pooled" {
        // sqlx needs this for any statement behind this version of PgBouncer.
        options = options.extra_float_digits(None).statement_cache_capacity(0);
    }
    let mut connection = PgConnection::connect_with(&options).await?;
    let mut lines = stdin().lines().map_while(Result::ok);
    while let Some(_begin) = lines.next() {
        let mut tx = connection.begin().await?;
        println!("ok");
        let end = loop {
            let line = lines.next().ok_or("the test has ended")?;
            let Some((sql, bytes)) = line.split_once(' ') else {
                break line;
            };
            // These are the types that `PreparedMessage` returns.
            let sql: &'static str = String::from_utf8(hex::decode(sql)?)?.leak();
            let bytes: &[u8] = &hex::decode(bytes)?;
            match sqlx::query(sql).bind(bytes).execute(&mut *tx).await {
                Ok(_) => println!("ok"),
                Err(error) => println!("{error}"),
            }
        };
        if end == "COMMIT" {
            tx.commit().await?;
        } else {
            tx.rollback().await?;
        }
        println!("ok");
    }
    Ok(())
}
