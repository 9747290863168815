//! Tests that readers, backups and compactions leave the disk of a file to its node's commits.

use std::fs::{self, File};
use std::io::{Read, Write};
use std::ops::Bound::{Included, Unbounded};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::Command;
use std::time::Duration;

use noex_durable::backend::{NO_LEASE, Row};
use noex_testkit::{Process, example};
use redb::backends::FileBackend;
use redb::{ConcurrencyMode, ReadableDatabase, StorageBackend};
use rustix::process::Signal;
use tempfile::TempDir;
use test_stores::nodes::Nodes;
use test_stores::protocol::{Event, Plan};
use test_stores::wait::{TIMEOUT, eventually};

use crate::cli::program::{assert_fails, backup, command, copy, file_url};
use crate::stores::checker::check;
use crate::stores::conformance::{read, row, write_all};
use crate::stores::small_disk::SmallDisk;

const MIB: u64 = 1 << 20;
const DISK_FULL: &str = "No space left on device";
const GAVE_UP: &str = "gave up reading, so that the node's disk does not fill";

/// A store on a disk of 64 MiB, whose reserve is 4 MiB.
struct Site {
    nodes: Nodes,
    disk: SmallDisk,
    /// States that only take space.
    fillers: Vec<Row>,
}

impl Site {
    async fn new(count: u64, size: usize) -> Self {
        let disk = SmallDisk::new(64 * MIB);
        let url = file_url(disk.path(), "data");
        let fillers = Vec::from_iter((0..count).map(|number| Row {
            data: Some(vec![number as u8; size].into()),
            ..row("filler", &number.to_be_bytes(), 1)
        }));
        write(&url, fillers.clone()).await;
        let plan = Plan {
            min_hosts: 1,
            pause: Duration::from_millis(100),
            ..Plan::default()
        };
        let nodes = Nodes::new(url, plan);
        Self {
            nodes,
            disk,
            fillers,
        }
    }

    /// Starts a node on a file of about this `size`.
    async fn busy(size: u64, free: u64) -> Self {
        let mut site = Self::new(size / 16_384, 16_000).await;
        site.disk.leave(free);
        site.nodes.fill().await;
        site
    }

    /// Deletes all fillers but the first ones, so that the next node compacts the file.
    async fn keep_fillers(&mut self, count: usize) {
        let deletions = self.fillers.drain(count..).map(|row| Row {
            version: row.version.next(),
            data: None,
            ..row
        });
        write(&self.nodes.url, deletions.collect()).await;
    }

    fn list(&self) -> Command {
        command(&["store", "list", &self.nodes.url])
    }

    /// Returns `true` if a reader has the file open.
    fn has_reader(&self) -> bool {
        let file = FileBackend::new(File::open(self.disk.path().join("data")).unwrap());
        let reader_lock = Included((1 << 62) + 2);
        let transaction_locks = Included((1 << 62) + 1_024);
        file.query_lock_range(reader_lock, reader_lock).unwrap()
            && file.query_lock_range(transaction_locks, Unbounded).unwrap()
    }

    /// Opens a snapshot as release 0.1.6 does, without watching the disk.
    fn older_reader(&self) -> impl Sized + use<> {
        let database = redb::Builder::new()
            .set_concurrency_mode(ConcurrencyMode::SingleWriter)
            .open_read_only(self.disk.path().join("data"))
            .unwrap();
        (database.begin_read().unwrap(), database)
    }

    async fn logged(&self, text: &str) {
        eventually(text, async || self.nodes.logged(text) > 0).await;
    }

    async fn assert_undisturbed(mut self) {
        self.nodes.served(None).await;
        assert_eq!(self.nodes.logged(DISK_FULL), 0);
        let mut history = self.nodes.history().iter();
        assert!(!history.any(|entry| matches!(entry.event, Event::Failed { .. })));
        self.assert_nothing_lost().await;
    }

    async fn assert_nothing_lost(mut self) {
        self.nodes.running.clear();
        assert_has(&self.nodes.url, &self.fillers).await;
        // The checker only knows accounts.
        self.keep_fillers(0).await;
        check(&mut self.nodes, &[]).await;
    }
}

async fn write(url: &str, rows: Vec<Row>) {
    let store = noex_store::open(url).await.unwrap();
    for part in rows.chunks(500) {
        write_all(&*store, part).await;
    }
    store.close(NO_LEASE).await.unwrap();
}

async fn assert_has(url: &str, rows: &[Row]) {
    let store = noex_store::open_to_read(url).await.unwrap();
    let keys = Vec::from_iter(rows.iter().map(|row| row.key.clone()));
    assert!(store.read_existing(&keys).await.unwrap() == rows);
}

/// A command whose first output blocks, as with a pager that is not read.
struct Blocked {
    process: Process,
    pager: UnixStream,
}

impl Blocked {
    async fn start(site: &Site, mut command: Command) -> Self {
        let (mut output, pager) = UnixStream::pair().unwrap();
        output.set_nonblocking(true).unwrap();
        while output.write(&[b'\n'; 1_024]).is_ok() {}
        output.set_nonblocking(false).unwrap();
        let process = Process::spawn_with_own_stdout(command.stdout(OwnedFd::from(output)));
        eventually("it reads the file", async || site.has_reader()).await;
        Self { process, pager }
    }

    /// Returns the exit code, and the standard error.
    fn finish(mut self) -> (Option<i32>, String) {
        self.pager.set_read_timeout(Some(TIMEOUT)).unwrap();
        self.pager.read_to_end(&mut Vec::new()).unwrap();
        (self.process.wait().code(), self.process.log().text())
    }

    async fn closed_the_file(&self) {
        eventually("it has closed the file", async || {
            let files = fs::read_dir(format!("/proc/{}/fd", self.process.pid())).unwrap();
            let mut paths = files.flatten().flat_map(|file| fs::read_link(file.path()));
            !paths.any(|path| path.to_string_lossy().contains("/data"))
        })
        .await;
    }
}

#[tokio::test]
#[ignore = "needs mount namespaces"]
async fn contract_c95_a_blocked_list_and_check_give_up_before_the_disk_fills() {
    // The file is larger than the cache of a reader.
    let site = Site::busy(20 * MIB, 16 * MIB).await;
    let mut check = Command::new(example("test_store_node"));
    check
        .env("NOEX_CHECK_STORE", "1")
        .env("NOEX_STORE", &site.nodes.url);
    let list = Blocked::start(&site, site.list()).await;
    list.closed_the_file().await;
    let (code, log) = list.finish();
    assert!(code == Some(2) && log.contains(GAVE_UP), "{log}");

    let check = Blocked::start(&site, check).await;
    check.closed_the_file().await;
    let (code, log) = check.finish();
    assert!(code == Some(2) && log.contains(GAVE_UP), "{log}");
    site.assert_undisturbed().await;
}

#[tokio::test]
#[ignore = "needs mount namespaces"]
async fn contract_c95_a_reader_that_has_given_up_never_sees_a_later_moment() {
    let site = Site::new(1, 10).await;
    site.disk.leave(8 * MIB);
    let store = noex_store::open(&site.nodes.url).await.unwrap();
    let first = row("kind", b"key", 1);
    write_all(&*store, [first.clone()]).await;
    let reader = noex_store::open_to_read(&site.nodes.url).await.unwrap();

    let mut version = 1;
    eventually("the reader gives up", async || {
        version += 1;
        write_all(&*store, [row("kind", b"key", version)]).await;
        match reader.read_existing(std::slice::from_ref(&first.key)).await {
            Ok(rows) => {
                assert_eq!(rows, std::slice::from_ref(&first));
                false
            }
            Err(error) => error.to_string().contains(GAVE_UP),
        }
    })
    .await;
    let error = reader.kinds().await.unwrap_err();
    assert!(error.to_string().contains(GAVE_UP), "{error}");
}

#[tokio::test]
#[ignore = "needs mount namespaces"]
async fn contract_c95_a_slow_backup_to_another_disk_does_not_grow_the_file() {
    let mut site = Site::busy(8 * MIB, 16 * MIB).await;
    let other_disk = TempDir::new().unwrap();
    let target = file_url(&other_disk, "backup");
    let mut backup = Process::spawn(&mut command(&["store", "backup", &site.nodes.url, &target]));
    eventually("it copies rows", async || {
        other_disk.path().join("backup").exists()
    })
    .await;
    backup.signal(Signal::STOP);
    assert!(!site.has_reader());
    site.disk.leave(MIB);
    for _ in 0..10 {
        site.nodes.served(None).await;
    }

    backup.signal(Signal::CONT);
    assert!(backup.wait_within(TIMEOUT).success());
    assert_has(&target, &site.fillers).await;
    assert_eq!(fs::read_dir(&other_disk).unwrap().count(), 1);
    site.assert_undisturbed().await;
}

#[tokio::test]
#[ignore = "needs mount namespaces"]
async fn contract_c95_a_backup_or_a_copy_does_not_fill_the_disk_of_a_node() {
    let site = Site::busy(12 * MIB, 11 * MIB).await;
    let target = file_url(site.disk.path(), "backup");
    assert_fails(backup(&site.nodes.url, &target).await, "gave up");
    assert!(!site.disk.path().join("backup").exists());

    let other_disk = TempDir::new().unwrap();
    let source = file_url(&other_disk, "source");
    write(&source, site.fillers.clone()).await;
    assert_fails(
        copy(&source, &target).await,
        "gave up before its disk is full",
    );
    fs::remove_file(site.disk.path().join("ballast")).unwrap();
    copy(&source, &target).await.unwrap();
    site.assert_undisturbed().await;
}

#[tokio::test]
#[ignore = "needs mount namespaces"]
async fn contract_c95_an_idle_file_on_a_full_disk_is_backed_up_to_a_disk_with_room_for_one_copy() {
    let site = Site::new(512, 16_000).await;
    let _store = noex_store::open(&site.nodes.url).await.unwrap();
    site.disk.leave(0);
    let other_disk = SmallDisk::new(14 * MIB);
    let target = file_url(other_disk.path(), "backup");
    backup(&site.nodes.url, &target).await.unwrap();
    assert_has(&target, &site.fillers).await;
}

#[tokio::test]
#[ignore = "needs mount namespaces"]
async fn contract_c95_a_node_recovers_when_a_suspended_reader_is_killed_or_continued() {
    for signal in [Signal::KILL, Signal::CONT] {
        let mut site = Site::busy(MIB, 32 * MIB).await;
        let list = Blocked::start(&site, site.list()).await;
        let free = site.disk.free();
        eventually("the file grows", async || site.disk.free() < free - 2 * MIB).await;
        list.process.signal(Signal::STOP);
        site.disk.leave(2 * MIB);
        site.logged(DISK_FULL).await;

        list.process.signal(signal);
        site.nodes.served(None).await;
        assert!(site.disk.free() > 2 * MIB);
        assert!(site.nodes.logged("another process is reading the file") > 0);
        drop(list);
        site.assert_nothing_lost().await;
    }
}

#[tokio::test]
#[ignore = "needs mount namespaces"]
async fn contract_c95_a_node_restarts_on_a_disk_that_an_older_reader_has_filled() {
    let mut site = Site::busy(MIB, 4 * MIB).await;
    let reader = site.older_reader();
    site.logged(DISK_FULL).await;
    site.nodes.running.clear();
    drop(reader);

    site.nodes.fill().await;
    assert!(site.disk.free() > 2 * MIB);
    site.assert_nothing_lost().await;
}

#[tokio::test]
#[ignore = "needs mount namespaces"]
async fn contract_c95_retries_on_a_full_disk_leave_the_file_and_its_readers_alone() {
    let site = Site::new(64, 16_000).await;
    site.disk.leave(2 * MIB);
    let store = noex_store::open(&site.nodes.url).await.unwrap();
    let lease = store.begin_lease().await.unwrap();
    let write = async |version| {
        store
            .write(lease, [row("kind", b"key", version).into()].into())
            .await
    };
    let reader = site.older_reader();
    let mut version = 1;
    while write(version).await.is_ok() {
        version += 1;
    }

    // Reopening the database would change its header, and making room its old pages.
    assert!(read(&*store, &site.fillers[0]).await.is_some());
    assert_eq!(site.disk.free(), 0);
    let path = site.disk.path().join("data");
    let before = fs::read(&path).unwrap();
    for _ in 0..20 {
        let error = write(version).await.unwrap_err();
        assert!(error.to_string().contains(DISK_FULL), "{error}");
    }
    assert!(fs::read(&path).unwrap() == before);

    // A reader that came after the last commit sees no growth, and must not hold up the node either.
    let _idle = noex_store::open_to_read(&site.nodes.url).await.unwrap();
    drop(reader);
    eventually("a write succeeds", async || {
        write(version).await == Ok(vec![])
    })
    .await;
    assert_has(&site.nodes.url, &site.fillers).await;
}

#[tokio::test]
#[ignore = "needs mount namespaces"]
async fn contract_c95_the_space_that_a_reader_has_cost_is_returned() {
    let mut site = Site::new(64, 16_000).await;
    let free = site.disk.free();
    let store = noex_store::open(&site.nodes.url).await.unwrap();
    let reader = site.older_reader();
    eventually("the file grows", async || {
        // New rows at the end of the file keep redb from shortening it.
        for _ in 0..3 {
            let filler = row("filler", &site.fillers.len().to_be_bytes(), 1);
            write_all(&*store, [filler.clone()]).await;
            site.fillers.push(filler);
        }
        site.disk.free() < free - 16 * MIB
    })
    .await;

    drop(reader);
    eventually("the file shrinks", async || {
        write_all(&*store, []).await;
        site.disk.free() > free - MIB
    })
    .await;
    assert_has(&site.nodes.url, &site.fillers).await;
}

#[tokio::test]
#[ignore = "needs mount namespaces"]
async fn contract_c95_a_compaction_begins_only_if_the_remaining_rows_fit() {
    // In each case, the rows that are kept take about 8 MiB.
    for (kept, size) in [(4_000, 1_400), (2_000, 2_100), (64, 70_000)] {
        let mut site = Site::new(kept * 2, size).await;
        site.keep_fillers(kept as usize).await;
        site.disk.leave(11 * MIB);
        site.nodes.fill().await;
        site.logged("store not compacted").await;
        assert_eq!(
            site.nodes.logged("not started, because the disk has only"),
            1
        );

        site.nodes.running.clear();
        site.disk.leave(14 * MIB);
        site.nodes.fill().await;
        site.logged("store compacted").await;
        site.assert_undisturbed().await;
    }
}
