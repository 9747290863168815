//! A shop that loses no order in a crash, and charges each one once.
//!
//! The code is a library, so that a test can run it, also beside its deployed version.

mod limit;
pub mod payments;
pub mod product;
pub mod web;

use noex::prelude::*;

use crate::payments::Payments;
use crate::product::Product;

/// Lets this node run the entities and their jobs. Add each new type of entity here.
pub async fn host(payments: Payments) -> Result<(), StartError> {
    // An entity that is overloaded refuses a call at once, instead of near the end of its time-out.
    let node = Node::current().ok_or(StartError::NoNode)?;
    node.local().fail_on_overload(true);

    Product::host(payments).await?;
    Ok(())
}
