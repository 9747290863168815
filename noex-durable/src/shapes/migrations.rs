//! Decides by the recorded migrations whether a program may read a state in a newer format.

use super::ShapeRecords;
use crate::backend::BackendError;

/// Returns why a program with the format `own` must not decode a state in the higher format `stored`.
pub(crate) async fn refusal_of_read(
    records: &ShapeRecords,
    protocol: &str,
    own: u32,
    stored: u32,
) -> Result<Option<String>, BackendError> {
    let mut record = records.cached(protocol);
    if record.shapes().iter().all(|shapes| shapes.format != stored) {
        record = records.read_again(protocol).await?;
    }

    // Without a migration, the later program reads both formats with one type.
    let mut migrations = record.shapes().iter().flat_map(|shapes| &shapes.old);
    let Some((from, _)) = migrations.find(|(from, _)| (own..stored).contains(from)) else {
        return Ok(None);
    };
    Ok(Some(format!(
        "it has format {stored}, but this program has format {own}, and a later release migrates \
         the states of format {from}; read it with that release"
    )))
}
