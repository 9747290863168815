//! Chooses the backend for a URL.

use std::path::PathBuf;
use std::sync::Arc;

use noex_core::setting::{self, clean};
use noex_gen_server::StoreError;
use noex_gen_server::store::backend::{Backend, Row};

use crate::copy::check_is_whole;
use crate::file::FileStore;

/// What to do if a database has no store.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum IfMissing<'a> {
    Create,
    /// Creates the target of a copy, which has this mark from the start.
    CreateWith(&'a Row),
    Fail,
}

/// Opens the store at `file:path` or `postgres://…`, and creates its file or tables if necessary.
///
/// An address of PostgreSQL is read as `psql` reads it, and can also be `host=… dbname=…`.
/// Blanks and quotes around the URL are ignored, unless a store exists whose name contains them.
///
/// # Errors
/// [`StoreError::Invalid`], [`StoreError::Unavailable`] or [`StoreError::Damaged`]. Error messages
/// never include the full URL, because it can contain a password.
pub async fn open(url: &str) -> Result<Arc<dyn Backend>, StoreError> {
    let store = match file_of(url) {
        Some(path) => Arc::new(FileStore::open(path).await?),
        None => open_database(url, IfMissing::Create).await?,
    };
    check_is_whole(&*store).await?;
    Ok(store)
}

/// Returns the path if `url` names a file.
pub(crate) fn file_of(url: &str) -> Option<PathBuf> {
    fn path_of(rest: &str) -> &str {
        rest.strip_prefix("//").unwrap_or(rest)
    }
    let (scheme, rest) = clean(url).split_once(':')?;
    let cleaned = scheme
        .eq_ignore_ascii_case("file")
        .then(|| clean(path_of(rest)))?;
    let path = setting::path(url.strip_prefix("file:").map_or(cleaned, path_of), cleaned);
    (!path.as_os_str().is_empty()).then(|| path.into())
}

/// Opens a store that is not a file, even if it is an unfinished copy.
pub(crate) async fn open_database(
    url: &str,
    if_missing: IfMissing<'_>,
) -> Result<Arc<dyn Backend>, StoreError> {
    let (scheme, rest) = clean(url).split_once(':').unwrap_or_default();
    match scheme.to_ascii_lowercase().as_str() {
        scheme @ ("postgres" | "postgresql") if rest.starts_with("//") => {
            open_postgres(url, &format!("{scheme}:{rest}"), if_missing).await
        }
        _ if is_keywords(clean(url)) => open_postgres(clean(url), clean(url), if_missing).await,
        _ => Err(invalid()),
    }
}

/// Returns whether `text` begins like PostgreSQL's `host=… dbname=…`.
fn is_keywords(text: &str) -> bool {
    let is_word = |it: &str| it.bytes().all(|it| it.is_ascii_lowercase() || it == b'_');
    (text.split_once('=')).is_some_and(|(keyword, _)| is_word(keyword.trim()))
}

fn invalid() -> StoreError {
    let hint = "write `file:data.redb` or `postgres://user:password@host/database`";
    StoreError::Invalid(hint.into())
}

/// Opens the database. Blanks at the end of the URL can be a part of its name, for example if one
/// env file with `\r\n` has configured both the database and the node. If the URL works with them,
/// this database may be in use, so it wins.
#[cfg(feature = "postgres")]
async fn open_postgres(
    written: &str,
    cleaned: &str,
    if_missing: IfMissing<'_>,
) -> Result<Arc<dyn Backend>, StoreError> {
    use crate::postgres::{PostgresStore, check_exists};

    let open = |url| async move {
        let copy_mark = match if_missing {
            IfMissing::Create => None,
            IfMissing::CreateWith(mark) => Some(mark),
            IfMissing::Fail => check_exists(url).await.map(|()| None)?,
        };
        PostgresStore::open(url, copy_mark).await
    };
    let opened = open(cleaned).await;
    if written != cleaned && written.starts_with(cleaned) {
        match open(written).await {
            Ok(store) => {
                tracing::warn!(
                    other_store = opened.is_ok_and(|other| other.id() != store.id()),
                    "the URL of the store ends with blanks, and works with them: using it as it \
                     is; before you remove them, check that they are not a part of a name"
                );
                return Ok(Arc::new(store));
            }
            Err(_) if opened.is_err() => {}
            Err(_) => tracing::warn!("the URL of the store ends with blanks: ignoring them"),
        }
    }
    Ok(Arc::new(opened?))
}

#[cfg(not(feature = "postgres"))]
fn open_postgres(
    _written: &str,
    _cleaned: &str,
    _if_missing: IfMissing<'_>,
) -> std::future::Ready<Result<Arc<dyn Backend>, StoreError>> {
    std::future::ready(Err(StoreError::Invalid(
        "the program was built without the feature `postgres` of noex".into(),
    )))
}
