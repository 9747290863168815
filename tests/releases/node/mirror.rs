//! Enters the group `mirrors`, with the last value that it has seen in the group `originals`.

use std::error::Error;

use noex::prelude::*;

pub(crate) async fn serve() -> Result<(), Box<dyn Error>> {
    let mirror = Group("mirrors").enter(&0_u32).await?;
    let mut originals = Group("originals").watch::<u32>()?;
    while let Some(changes) = originals.recv().await {
        for (_pid, value) in changes {
            if let Some(value) = value {
                mirror.set(&value)?;
            }
        }
    }
    Ok(())
}
