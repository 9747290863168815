//! Orders whose jobs reserve stock and charge a card over HTTP, on nodes that are OS processes,
//! while these fail.

mod faults;
mod bad_day;
mod tenants;
mod shops;
mod provider;
mod audit;
mod users;
