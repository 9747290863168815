//! The time of a gradual resume, which a release writes into the controls of a job function.

use std::error::Error;

use noex::store::Store;

/// Must run after `tenants-write`, so that its jobs are older than the resume.
pub(crate) async fn write() -> Result<(), Box<dyn Error>> {
    let import = Store::current()?.job_control("release-tenant", "import");
    import.pause().await?;
    Ok(import.resume_gradually().await?)
}
