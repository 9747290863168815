//! The data of the test of orders: what its entities store, and what an order asks for.

use noex::job::{JobError, JobId};
use serde::{Deserialize, Serialize};

pub const PRODUCTS: u64 = 8;

/// How many requests the payment provider allows at once.
pub const REQUESTS_MAX: usize = 5;

/// How many of them one tenant may have.
pub const TENANT_REQUESTS_MAX: usize = 2;

/// The orders up to this number belong to tenant 0. Seven others share the rest.
pub const IMPORT: u64 = 300;

pub const fn tenant_of(order: u64) -> u64 {
    if order <= IMPORT { 0 } else { 1 + order % 7 }
}

/// The state of an order.
#[derive(Debug, Serialize, Deserialize)]
pub struct Purchase {
    pub number: u64,
    pub jobs: Vec<JobId>,
    pub results: Vec<(JobId, Result<End, JobError>)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum End {
    Paid,
    Declined,
    SoldOut,
}

/// The state of a product.
#[derive(Debug, Serialize, Deserialize)]
pub struct Stock {
    pub product: u64,
    pub left: u64,
}

impl Stock {
    /// Only the first product sells out.
    pub const fn opening(product: u64) -> Self {
        let left = if product == 0 { 100 } else { 1_000_000 };
        Self { product, left }
    }
}

/// Returns the product of an order, and the number of its items.
pub const fn basket(order: u64) -> (u64, u64) {
    (order % PRODUCTS, 1 + order % 3)
}
