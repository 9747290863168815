//! Reads the pages of a slow batch concurrently, before the batch needs them.
//!
//! One PostgreSQL process reads the pages of a batch in turn, but a bitmap scan reads up to
//! `effective_io_concurrency` pages concurrently. So a node runs such a scan over the keys of a
//! batch, and then sends the unchanged batch on the same connection. Only the table of states is
//! prefetched, and not its index, large states or auxiliary rows.
//!
//! The scan is not part of the batch's statement, because plan settings apply to a whole statement,
//! and a failure would fail the commits. The settings and the scan are one simple query, so no
//! other request on the connection runs with them. A statement before that query puts the keys into
//! the setting `noex.prefetch_keys`. In the query's text, they would appear in `pg_stat_activity`
//! and in the server's log.

mod policy;
pub(super) mod prefetcher;
