//! What an error of the server says about a request.
//!
//! Only the errors that are listed here blame a row. All others are outages, and are retried.

use std::error::Error as _;

use noex_durable::backend::BackendError;
use noex_durable::backend::auxiliary::DISCARDED;
use tokio_postgres::Error;
use tokio_postgres::error::{DbError, Severity, SqlState};

use super::sql::{PATCH_CONFLICT, Statement};
use super::{row_security, settings};

/// The classes of errors that the content of a row causes: an invalid value, and a violated
/// constraint.
const BAD_DATA: [&str; 2] = ["22", "23"];

/// The codes that the expression of an index on views raises too, also outside of a user's function:
/// an unsupported value, a value that is nested too deeply, and the default code of extensions.
const BAD_VIEW: [&str; 3] = ["0A000", "54001", "XX000"];

/// The source files of the server that report a limit of the whole database with the code of a row
/// that is too large: the wraparound of transaction ids or multixacts, and the size of a table.
const DATABASE_LIMITS: [&str; 4] = ["varsup.c", "multixact.c", "md.c", "bufmgr.c"];

/// The classes and codes of errors that say something about the server or the session, even if a
/// user's function in an index was running.
const SERVER_TROUBLE: [&str; 14] = [
    "08", "2200H", "25", "26", "28", "40", "53", "55", "57", "58", "72", "F0", "XX001", "XX002",
];

const LACKS_CHARACTER: &str = "the encoding of the database lacks a character";

/// Converts the error of a statement.
pub(crate) fn classify(error: &Error, statement: &Statement<'_>) -> BackendError {
    let Some(cause) = error.as_db_error() else {
        return unavailable(error);
    };
    let code = cause.code().code();
    if settings::is_from_guard(cause) {
        return BackendError::Unavailable("the pooler now leads to another server or store".into());
    }
    if !statement.runs_foreign_code() && row_security::is_from_guard(cause) {
        return BackendError::Unavailable("the row security of the tables has changed".into());
    }
    if !is_bad_data(cause, statement) {
        return unavailable(error);
    }

    if cause.constraint() == Some(PATCH_CONFLICT) {
        return BackendError::BadData(PATCH_CONFLICT.into());
    }
    // A statement raises these with a failed cast to `boolean`. The failed cast of a user's index can
    // quote the same text from a view.
    for own in [PATCH_CONFLICT, DISCARDED] {
        if cause.routine() == Some("boolin")
            && statement.text.contains(own)
            && cause.message().contains(own)
        {
            return BackendError::BadData(own.into());
        }
    }

    // The code of this error is also that of an invalid escape in JSON.
    if cause.routine() == Some("report_untranslatable_char") {
        return BackendError::BadData(format!("{LACKS_CHARACTER} (SQLSTATE {code})"));
    }
    // The message of a failed cast quotes the view, which only the token may read.
    if statement.runs_foreign_code() && code.starts_with("22") {
        let mut parts = cause.message().split([':', '"', '»', '«']);
        let text = parts.next().unwrap_or_default().trim();
        return BackendError::BadData(format!("{text} (SQLSTATE {code})"));
    }
    BackendError::BadData(describe(error))
}

/// Returns `true` if the database can't represent a text of the request. So no row has this text.
pub(crate) fn lacks_character(error: &BackendError) -> bool {
    matches!(error, BackendError::BadData(cause) if cause.starts_with(LACKS_CHARACTER))
}

pub(crate) fn unavailable(error: &Error) -> BackendError {
    BackendError::Unavailable(describe(error))
}

/// Formats an error. Omits the detail fields of a server error, because they can contain stored
/// application data.
pub(crate) fn describe(error: &Error) -> String {
    match (error.as_db_error(), error.source()) {
        (Some(error), _) => error.message().into(),
        (None, Some(source)) => format!("{error}: {source}"),
        (None, None) => error.to_string(),
    }
}

fn is_bad_data(error: &DbError, statement: &Statement<'_>) -> bool {
    let code = error.code().code();
    let is_in = |list: &[&str]| list.iter().any(|start| code.starts_with(start));
    // After a fatal error, it is not known whether the statement has committed.
    if error.parsed_severity() != Some(Severity::Error) || is_in(&SERVER_TROUBLE) {
        return false;
    }
    if *error.code() == SqlState::PROGRAM_LIMIT_EXCEEDED {
        return !DATABASE_LIMITS.contains(&error.file().unwrap_or_default());
    }
    // A user's function can raise any code, and its errors have a context.
    let is_from_index = is_in(&BAD_VIEW) || error.where_().is_some();
    is_in(&BAD_DATA) || statement.runs_foreign_code() && is_from_index
}
