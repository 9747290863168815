//! A program that is built against each release, and against the working tree. It may only use what
//! the first release offers.

use std::error::Error;

#[path = "value.rs"]
mod value;
#[path = "stored.rs"]
mod stored;
#[path = "load.rs"]
mod load;

#[noex::main(worker_threads = 2)]
pub(crate) async fn main() -> Result<(), Box<dyn Error>> {
    match &*std::env::var("RELEASE_TASK")? {
        "start" => Ok(()),
        "write" => stored::write().await,
        "write-and-stay" => {
            stored::write().await?;
            println!("written");
            std::future::pending().await
        }
        "read" => {
            stored::check_store().await?;
            stored::check_servers().await
        }
        "read-again" => stored::check_servers().await,
        "serve" => load::serve().await,
        other => Err(format!("there is no task `{other}`").into()),
    }
}
