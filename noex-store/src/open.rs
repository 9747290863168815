//! Chooses the backend for a URL.

use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;

use noex_core::setting::{self, clean};
use noex_durable::backend::pages::{BackendRows, Rows};
use noex_durable::backend::{Backend, Row, StoreError};
use percent_encoding::percent_decode_str;

use crate::copy::check_is_whole;
use crate::file::{FileStore, Snapshot, Verify};
use crate::portable::Portable;

/// What to do if a database has no store.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum IfMissing<'a> {
    Create,
    /// Creates the target of a copy, which has this mark from the start.
    CreateWith(&'a Row),
    Fail,
}

/// The kind of program that opens a store. It matters if several database servers could be
/// the primary.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Opener {
    /// It waits while the primary is ambiguous, and keeps checking the other hosts.
    Node,
    /// It fails if the primary is ambiguous.
    Tool,
}

/// Why a store was not opened.
#[derive(Debug)]
#[expect(clippy::exhaustive_enums, reason = "only `noex store` uses it")]
pub enum OpenError {
    /// Another process has locked the file.
    InUse(StoreError),
    /// Any other cause.
    Other(StoreError),
}

impl From<StoreError> for OpenError {
    fn from(error: StoreError) -> Self {
        Self::Other(error)
    }
}

impl From<OpenError> for StoreError {
    fn from((OpenError::InUse(error) | OpenError::Other(error)): OpenError) -> Self {
        error
    }
}

/// Opens the store at `file:path` or `postgres://…`, and creates its file or tables if necessary.
///
/// An address of PostgreSQL is read as `psql` reads it, and can also be `host=… dbname=…`.
/// Blanks and quotes around the URL are ignored, unless a store exists whose name contains them.
///
/// If several hosts of the address have the store and accept writes, this takes the one that nodes
/// use. If they use several or none, it logs that, and waits until it has changed.
///
/// # Errors
/// [`StoreError::Invalid`], [`StoreError::Unavailable`] or [`StoreError::Damaged`]. Error messages
/// never include the full URL, because it can contain a password.
pub async fn open(url: &str) -> Result<Arc<dyn Backend>, StoreError> {
    Ok(open_or_create(url, Opener::Node).await?)
}

/// Like [`open`], for a tool that must know whether the store is in use. It does not wait if several
/// servers could be the primary.
///
/// # Errors
/// Those of `open`, with their cause.
pub async fn try_open(url: &str) -> Result<Arc<dyn Backend>, OpenError> {
    open_or_create(url, Opener::Tool).await
}

async fn open_or_create(url: &str, opener: Opener) -> Result<Arc<dyn Backend>, OpenError> {
    let store: Arc<dyn Backend> = match file_of(url) {
        Some(path) => Arc::new(FileStore::open(path).await?),
        None => {
            let (written, cleaned) = database_of(url)?;
            postgres::open(written, &cleaned, IfMissing::Create, opener).await?
        }
    };
    check_is_whole(&BackendRows(Arc::clone(&store))).await?;
    Ok(store)
}

/// Opens an existing store, whether or not nodes use it. This creates and migrates nothing, and
/// takes no lease. A file is verified, and read as it is at this moment. Its reads block the thread.
///
/// # Errors
/// The same as [`open`].
pub async fn open_to_read(url: &str) -> Result<Box<dyn Rows>, StoreError> {
    open_rows(url, Verify::WholeFile).await
}

/// Like [`open_to_read`], for a tool that only prints rows. It does not verify the whole of a file
/// first, so damage is an error of the read that meets it.
///
/// # Errors
/// The same as [`open`].
pub async fn open_to_print(url: &str) -> Result<Box<dyn Rows>, StoreError> {
    open_rows(url, Verify::PagesRead).await
}

async fn open_rows(url: &str, verify: Verify) -> Result<Box<dyn Rows>, StoreError> {
    let rows: Box<dyn Rows> = match file_of(url) {
        Some(path) => Box::new(Snapshot::of_any(&path, verify)?.ok_or_else(not_shared)?),
        None => {
            let (written, cleaned) = database_of(url)?;
            postgres::open_to_read(written, &cleaned).await?
        }
    };
    check_is_whole(&*rows).await?;
    Ok(rows)
}

/// Creates or migrates the tables of a database whose nodes may run, and gives `roles` the rights
/// of a node. Returns a report, which is empty if there is nothing to do. A dry run changes
/// nothing, and returns the SQL instead.
///
/// # Errors
/// The same as [`open`]. The call can be repeated after an error.
pub async fn migrate(url: &str, roles: &[String], is_dry_run: bool) -> Result<String, StoreError> {
    if file_of(url).is_some() {
        let hint = "only PostgreSQL needs this: a node migrates its file when it starts";
        return Err(StoreError::Invalid(hint.into()));
    }
    let (_written, cleaned) = database_of(url)?;
    postgres::migrate(&cleaned, roles, is_dry_run).await
}

/// Turns patches for large states on or off, in a database whose nodes may run. When they are off,
/// each state is stored whole again, and earlier releases can use the store.
///
/// # Errors
/// The same as [`open`]. The call can be repeated after an error.
pub async fn set_patches(url: &str, are_on: bool) -> Result<(), StoreError> {
    if file_of(url).is_some() {
        return Err(StoreError::Invalid("only PostgreSQL has patches".into()));
    }
    let (_written, cleaned) = database_of(url)?;
    postgres::set_patches(&cleaned, are_on).await
}

/// Lets the nodes continue on the database server that they use, although a standby was promoted.
/// Returns the host of that server, or `None` if there is no promoted standby.
///
/// # Errors
/// The same as [`try_open`]. The call can be repeated after an error.
pub async fn keep_primary(url: &str) -> Result<Option<String>, StoreError> {
    if file_of(url).is_some() {
        return Err(StoreError::Invalid("only PostgreSQL has standbys".into()));
    }
    let (_written, cleaned) = database_of(url)?;
    postgres::keep_primary(&cleaned).await
}

/// Looks up the IP addresses of the database at `url`. Returns none for a file, or after an error.
pub async fn host_addrs(url: &str) -> Vec<IpAddr> {
    match database_of(url) {
        Ok((_written, cleaned)) => postgres::host_addrs(&cleaned).await,
        Err(_no_database) => Vec::new(),
    }
}

/// From now on, long reads of PostgreSQL print their progress to stderr, if that is a terminal. This
/// applies to the whole process, so it is for tools, not for nodes.
pub fn show_progress() {
    postgres::show_progress();
}

fn not_shared() -> StoreError {
    let reason = "the node does not share its file: it is still starting, or does not run on \
                  Linux; try again, or stop it first";
    StoreError::Unavailable(reason.into())
}

/// Returns the path if `url` names a file.
pub(crate) fn file_of(url: &str) -> Option<PathBuf> {
    fn path_of(rest: &str) -> &str {
        rest.strip_prefix("//").unwrap_or(rest)
    }
    let (scheme, rest) = clean(url).split_once(':')?;
    if !scheme.eq_ignore_ascii_case("file") {
        return None;
    }
    let cleaned = clean(path_of(rest));
    if cfg!(windows)
        && let Some(path) = path_on_drive(cleaned)
    {
        return Some(path.into());
    }
    let written = match url.strip_prefix("file:") {
        Some(rest) => path_of(rest),
        None => cleaned,
    };
    let path = setting::path(written, cleaned);
    if path.as_os_str().is_empty() {
        None
    } else {
        Some(path.into())
    }
}

/// Returns the path of Windows in `/C:/my%20data/shop.redb`, which is what follows `file://` in a
/// URL. No file can have such a path literally, because of the colon.
fn path_on_drive(rest: &str) -> Option<String> {
    let rest = rest.strip_prefix("localhost").unwrap_or(rest);
    let path = rest.strip_prefix('/')?;
    if !matches!(path.as_bytes(), [drive, b':', ..] if drive.is_ascii_alphabetic()) {
        return None;
    }
    match percent_decode_str(path).decode_utf8() {
        Ok(decoded) => Some(decoded.into_owned()),
        Err(_not_meant_as_escapes) => Some(path.to_owned()),
    }
}

/// Opens a store that is not a file for a tool, even if it is an unfinished copy.
pub(crate) async fn open_database(
    url: &str,
    if_missing: IfMissing<'_>,
) -> Result<Arc<dyn Portable>, StoreError> {
    let (written, cleaned) = database_of(url)?;
    postgres::open(written, &cleaned, if_missing, Opener::Tool).await
}

/// Returns the address of a database as it is written, and as it is probably meant.
fn database_of(url: &str) -> Result<(&str, String), StoreError> {
    let (scheme, rest) = clean(url).split_once(':').unwrap_or_default();
    match scheme.to_ascii_lowercase().as_str() {
        scheme @ ("postgres" | "postgresql") if rest.starts_with("//") => {
            Ok((url, format!("{scheme}:{rest}")))
        }
        _ if is_keywords(clean(url)) => Ok((clean(url), clean(url).into())),
        _ => Err(invalid()),
    }
}

/// Returns whether `text` begins like PostgreSQL's `host=… dbname=…`.
fn is_keywords(text: &str) -> bool {
    let Some((keyword, _)) = text.split_once('=') else {
        return false;
    };
    keyword
        .trim()
        .bytes()
        .all(|byte| byte.is_ascii_lowercase() || byte == b'_')
}

fn invalid() -> StoreError {
    let hint = "write `file:data.redb` or `postgres://user:password@host/database`";
    StoreError::Invalid(hint.into())
}

#[cfg(feature = "postgres")]
mod postgres {
    use noex_core::report;

    use super::{Arc, Backend, IfMissing, Opener, Portable, Rows, StoreError};
    use crate::postgres::{PostgresRows, PostgresStore, check_exists};
    pub(super) use crate::postgres::{
        host_addrs, keep_primary, migrate, set_patches, show_progress,
    };

    pub(super) async fn open(
        written: &str,
        cleaned: &str,
        if_missing: IfMissing<'_>,
        opener: Opener,
    ) -> Result<Arc<dyn Portable>, StoreError> {
        let open = |url| async move {
            let copy_mark = match if_missing {
                IfMissing::Create => None,
                IfMissing::CreateWith(mark) => Some(mark),
                IfMissing::Fail => check_exists(url).await.map(|()| None)?,
            };
            PostgresStore::open(url, copy_mark, opener).await
        };
        let store = open_either(written, cleaned, open, PostgresStore::id).await?;
        Ok(Arc::new(store))
    }

    pub(super) async fn open_to_read(
        written: &str,
        cleaned: &str,
    ) -> Result<Box<dyn Rows>, StoreError> {
        let rows = open_either(written, cleaned, PostgresRows::open, PostgresRows::id).await?;
        Ok(Box::new(rows))
    }

    /// Opens the database. Blanks at the end of the URL can be a part of its name, for example if
    /// one env file with `\r\n` has configured both the database and the node. If the URL works with
    /// them, this database may be in use, so it wins.
    async fn open_either<'a, S, F: Future<Output = Result<S, StoreError>>>(
        written: &'a str,
        cleaned: &'a str,
        open: impl Fn(&'a str) -> F,
        id: fn(&S) -> u64,
    ) -> Result<S, StoreError> {
        let opened = open(cleaned).await;
        if written != cleaned && written.starts_with(cleaned) {
            match open(written).await {
                Ok(store) => {
                    report!(
                        warn,
                        EventKind::BadSetting,
                        other_store = opened.is_ok_and(|other| id(&other) != id(&store)),
                        "the URL of the store ends with blanks, and works with them: using it as it \
                         is; before you remove them, check that they are not a part of a name"
                    );
                    return Ok(store);
                }
                Err(_) if opened.is_err() => {}
                Err(_) => report!(
                    warn,
                    EventKind::BadSetting,
                    "the URL of the store ends with blanks: ignoring them"
                ),
            }
        }
        opened
    }
}

#[cfg(not(feature = "postgres"))]
mod postgres {
    use std::future::{Ready, ready};

    use super::{Arc, IfMissing, IpAddr, Opener, Portable, Rows, StoreError};

    pub(super) fn open(
        _written: &str,
        _cleaned: &str,
        _if_missing: IfMissing<'_>,
        _opener: Opener,
    ) -> Ready<Result<Arc<dyn Portable>, StoreError>> {
        ready(Err(missing_feature()))
    }

    pub(super) fn open_to_read(
        _written: &str,
        _cleaned: &str,
    ) -> Ready<Result<Box<dyn Rows>, StoreError>> {
        ready(Err(missing_feature()))
    }

    pub(super) fn migrate(_: &str, _: &[String], _: bool) -> Ready<Result<String, StoreError>> {
        ready(Err(missing_feature()))
    }

    pub(super) fn set_patches(_url: &str, _are_on: bool) -> Ready<Result<(), StoreError>> {
        ready(Err(missing_feature()))
    }

    pub(super) fn keep_primary(_url: &str) -> Ready<Result<Option<String>, StoreError>> {
        ready(Err(missing_feature()))
    }

    pub(super) fn host_addrs(_url: &str) -> Ready<Vec<IpAddr>> {
        ready(Vec::new())
    }

    fn missing_feature() -> StoreError {
        StoreError::Invalid("the program was built without the feature `postgres` of noex".into())
    }

    pub(super) const fn show_progress() {}
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn contract_c99_the_url_of_a_file_on_a_drive_names_its_path() {
        for (rest, path) in [
            ("/C:/data/shop.redb", Some("C:/data/shop.redb")),
            (r"/d:\my data\shop.redb", Some(r"d:\my data\shop.redb")),
            ("localhost/C:/my%20data/%C4%8D", Some("C:/my data/č")),
            ("/C:/100%/%ff", Some("C:/100%/%ff")),
            ("C:/a%20b", None),
            ("/data/shop.redb", None),
            ("//server/share/shop.redb", None),
            ("localhost.redb", None),
        ] {
            assert_eq!(path_on_drive(rest).as_deref(), path, "{rest}");
        }
    }

    #[test]
    #[cfg_attr(windows, ignore = "needs the paths of Unix")]
    fn contract_c99_unix_has_no_drives_and_no_escapes() {
        let path = file_of("file:///C:/a%20b");
        assert_eq!(path, Some("/C:/a%20b".into()));
    }
}
