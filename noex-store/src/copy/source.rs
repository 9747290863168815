//! `Source`: the store that is copied. It is never created, and its states are only read.

use std::path::Path;

use noex_durable::backend::pages::Rows;
use noex_durable::backend::{Answer, BackendError, Key, Origin, StoreError, Version};

use super::auxiliary_rows::AuxiliaryPages;
use super::error::CopyError;
use super::reader::Reader;
use super::sole_lease::SoleLease;
use super::target::check_is_whole;
use crate::file::{Snapshot, Verify};
use crate::open::{IfMissing, file_of, open_database};
use crate::portable::{AuxiliaryRow, AuxiliaryTable, Export};

pub(super) enum Source {
    File(Box<Snapshot>),
    Database(SoleLease),
}

/// What the claims of a store say about its servers.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Epochs {
    /// No server has had a higher epoch.
    pub(super) highest: Version,
    /// This changes whenever a node takes a claim.
    sum: u64,
}

impl Source {
    /// Opens a store that no node uses.
    pub(super) async fn open_stopped(url: &str) -> Result<Self, CopyError> {
        let source = if let Some(path) = file_of(url) {
            Snapshot::of_closed(&path)
                .map_err(CopyError::Source)?
                .map(Box::new)
                .map(Self::File)
        } else {
            let store = open_database(url, IfMissing::Fail).await;
            let lease = SoleLease::begin(store.map_err(CopyError::Source)?).await;
            lease.map_err(CopyError::of_source)?.map(Self::Database)
        };
        source.ok_or(CopyError::SourceInUse)
    }

    /// Opens a file as it is at this moment, even if its node runs.
    pub(super) fn open_running(path: &Path) -> Result<Self, CopyError> {
        let file = Snapshot::of_any(path, Verify::WholeFile).map_err(CopyError::Source)?;
        Ok(Self::File(file.ok_or(CopyError::SourceNotShared)?.into()))
    }

    pub(super) fn id(&self) -> Result<u64, CopyError> {
        match self {
            Self::File(file) => file
                .with_view(|view| Ok(view.id))
                .map_err(CopyError::Source),
            Self::Database(lease) => Ok(lease.backend.id()),
        }
    }

    pub(super) async fn origin(&self) -> Result<Origin, CopyError> {
        let floor = self.reader().read_existing(&[Key::epoch_floor()]).await?;
        Ok(Origin::of(self.id()?, floor.first()))
    }

    pub(super) fn reader(&self) -> Reader<'_> {
        let rows: &dyn Rows = match self {
            Self::File(file) => &**file,
            Self::Database(lease) => &lease.rows,
        };
        let error = CopyError::Source;
        Reader { rows, error }
    }

    pub(super) fn auxiliary_rows(&self) -> AuxiliaryPages<'_> {
        let store: &dyn Export = match self {
            Self::File(file) => &**file,
            Self::Database(lease) => &*lease.backend,
        };
        AuxiliaryPages::new(store, CopyError::Source)
    }

    /// Fails if the source is itself an unfinished copy.
    pub(super) async fn check_is_whole(&self) -> Result<(), CopyError> {
        check_is_whole(self.reader().rows)
            .await
            .map_err(CopyError::Source)
    }

    /// Fails if a node has started to use the source.
    pub(super) async fn check_is_unused(&self) -> Result<(), CopyError> {
        match self {
            Self::Database(lease) if !lease.renew().await.map_err(CopyError::of_source)? => {
                Err(CopyError::SourceInUse)
            }
            Self::Database(_) | Self::File(_) => Ok(()),
        }
    }

    pub(super) async fn epochs(&self) -> Result<Epochs, CopyError> {
        // In a file, the epoch is the number of the lease. In a database, it is a claim's version.
        let lease: Result<u64, StoreError> = match self {
            Self::File(file) => file.with_view(|view| Ok(view.lease.get())),
            Self::Database(_) => Ok(0),
        };
        let mut highest = Version::new(lease.map_err(CopyError::Source)?);
        let mut sum = 0_u64;
        let mut claims = self.reader().claims();
        while let Some(rows) = claims.next().await? {
            for row in rows {
                highest = highest.max(row.version);
                sum = sum.wrapping_add(row.version.get());
            }
        }
        Ok(Epochs { highest, sum })
    }

    pub(super) async fn close(self) {
        match self {
            Self::File(_) => {}
            Self::Database(lease) => lease.end().await,
        }
    }
}

impl Export for Snapshot {
    fn export<'a>(
        &'a self,
        table: AuxiliaryTable,
        after: Option<&'a AuxiliaryRow>,
    ) -> Answer<'a, Vec<AuxiliaryRow>> {
        Box::pin(async move {
            self.with_view(|view| view.auxiliary()?.export(table, after))
                .map_err(|error| BackendError::Unavailable(error.to_string()))
        })
    }
}
