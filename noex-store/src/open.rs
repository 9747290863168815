//! Chooses the backend for a URL.

use std::sync::Arc;

use noex_gen_server::StoreError;
use noex_gen_server::store::backend::Backend;

use crate::file::FileStore;

/// Opens the store at `file:path` or `postgres://…`, and creates its file or tables if necessary.
///
/// # Errors
/// [`StoreError::Invalid`], [`StoreError::Unavailable`] or [`StoreError::Damaged`]. Error messages
/// never include the full URL, because it can contain a password.
pub async fn open(url: &str) -> Result<Arc<dyn Backend>, StoreError> {
    let (scheme, rest) = url.split_once(':').unwrap_or_default();
    match (scheme, rest.strip_prefix("//")) {
        ("file", path) if !path.unwrap_or(rest).is_empty() => Ok(Arc::new(
            FileStore::open(path.unwrap_or(rest).into()).await?,
        )),
        ("postgres" | "postgresql", Some(_)) => open_postgres(url).await,
        _ => Err(StoreError::Invalid(
            "write `file:data.redb` or `postgres://user:password@host/database`".into(),
        )),
    }
}

#[cfg(feature = "postgres")]
async fn open_postgres(url: &str) -> Result<Arc<dyn Backend>, StoreError> {
    Ok(Arc::new(crate::postgres::PostgresStore::open(url).await?))
}

#[cfg(not(feature = "postgres"))]
fn open_postgres(_url: &str) -> std::future::Ready<Result<Arc<dyn Backend>, StoreError>> {
    std::future::ready(Err(StoreError::Invalid(
        "the program was built without the feature `postgres` of noex".into(),
    )))
}
