//! Pure: converts values to and from the columns of a statement.

/// PostgreSQL rejects text that contains a NUL byte. Such a kind is sent as `NULL`, so that the query
/// still succeeds for the other keys.
pub(crate) fn kind_of(kind: &str) -> Option<&str> {
    if kind.contains('\0') {
        None
    } else {
        Some(kind)
    }
}

pub(crate) fn column<'a, T, V>(items: &'a [T], value: impl Fn(&'a T) -> V) -> Vec<V> {
    items.iter().map(value).collect()
}

pub(crate) fn number(row: &tokio_postgres::Row, index: usize) -> u64 {
    row.get::<_, i64>(index).cast_unsigned()
}

pub(crate) fn optional_number(row: &tokio_postgres::Row, index: usize) -> Option<u64> {
    row.get::<_, Option<i64>>(index).map(i64::cast_unsigned)
}
