//! Stretches: the parts of an index that single statements read.
//!
//! A `LIMIT` after a filter bounds the rows that a statement returns, but not those that it reads.
//! So a statement that filters or counts rows first takes a *stretch* of the index, and reports
//! where that stretch ends. The next statement continues there.

/// The number of rows in a stretch. Each row can be on a page of its own, and a disk with a cold
/// cache must still read them all within the statement timeout.
macro_rules! stretch_rows {
    () => {
        2000
    };
}
pub(crate) use stretch_rows;

pub(crate) const STRETCH_ROWS: usize = stretch_rows!();

/// A subquery with the first stretch of the `$rows`, which must be ordered like an index. The column
/// `is_last` marks the end of a full stretch. Rows are only read as far as the outer query needs them.
macro_rules! stretch {
    ($($rows:expr),+) => {
        concat!(
            "(SELECT *, row_number() OVER (ROWS UNBOUNDED PRECEDING) = ",
            $crate::postgres::statements::stretch::stretch_rows!(),
            " is_last FROM (",
            $($rows,)+
            " LIMIT ",
            $crate::postgres::statements::stretch::stretch_rows!(),
            ") limited)"
        )
    };
}
pub(crate) use stretch;
