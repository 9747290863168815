//! The threads for noex's own blocking work, such as DNS lookups and reading certificates.
//!
//! tokio's pool does not fit: the program can fill it, and it panics if it has no thread and the
//! operating system refuses a new one. This pool keeps its last thread, so work that has run once
//! still runs when the program has used up its threads.

use std::collections::VecDeque;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::panic::resume_unwind;
use std::time::Duration;
use std::{io, thread};

use parking_lot::{Condvar, Mutex, MutexGuard};
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::time::sleep;

use crate::process::catch;
use crate::report;
use crate::task::{is_clock_paused, run_blocking_on};

/// The limit is high, so that lookups at a silent name server don't delay other work.
const THREADS_MAX: usize = 512;

/// When an idle thread exits, unless it is the last one.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);

/// The delay between two attempts to start the first thread.
const RETRY_DELAY: Duration = Duration::from_millis(100);

static POOL: Mutex<Pool> = Mutex::new(Pool {
    queue: VecDeque::new(),
    threads: 0,
    idle: 0,
});
static HAS_WORK: Condvar = Condvar::new();

type Work = Box<dyn FnOnce() + Send>;

struct Pool {
    queue: VecDeque<Work>,
    threads: usize,
    idle: usize,
}

/// Runs `work`, which may block, on one of noex's own threads. Its panic continues in the caller.
///
/// # Cancel safety
/// Dropping the future cancels `work`, unless it has started.
pub async fn unblock<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    let (tx, rx) = oneshot::channel();
    let runtime = Handle::current();
    let work: Work = Box::new(move || {
        let _inside = runtime.enter();
        if !tx.is_closed() {
            drop(tx.send(catch(work)));
        }
    });
    submit(work).await;
    match rx.await {
        Ok(Ok(done)) => done,
        Ok(Err(panic)) => resume_unwind(Box::new(panic)),
        // The runtime is shutting down, and is about to drop the calling task.
        Err(_cancelled) => std::future::pending().await,
    }
}

/// Resolves a host name or an IP address.
///
/// # Errors
/// Those of the operating system's resolver.
pub async fn lookup_host(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    if let Ok(addr) = host.parse::<IpAddr>() {
        return Ok(vec![SocketAddr::new(addr, port)]);
    }
    let target = (host.to_owned(), port);
    Ok(unblock(move || target.to_socket_addrs()).await?.collect())
}

async fn submit(mut work: Work) {
    if is_clock_paused() {
        // Only work in tokio's pool keeps a paused clock from skipping to the caller's timeout.
        return drop(run_blocking_on(&Handle::current(), work));
    }
    while let Err((refused, error)) = try_submit(work) {
        work = refused;
        report!(
            warn, EventKind::LimitReached, %error,
            "can't start a thread: retrying; raise the thread limit, or run fewer blocking tasks"
        );
        sleep(RETRY_DELAY).await;
    }
}

/// Fails if the pool has no thread, and can't start one.
fn try_submit(work: Work) -> Result<(), (Work, io::Error)> {
    let mut pool = POOL.lock();
    if pool.queue.len() >= pool.idle && pool.threads < THREADS_MAX {
        // The thread catches each panic.
        let builder = thread::Builder::new().name("noex-blocking".into());
        match builder.spawn(serve) {
            Ok(_detached) => pool.threads += 1,
            Err(error) if pool.threads == 0 => return Err((work, error)),
            Err(_waits_for_a_running_thread) => {}
        }
    }
    pool.queue.push_back(work);
    HAS_WORK.notify_one();
    Ok(())
}

fn serve() {
    let mut pool = POOL.lock();
    loop {
        while let Some(work) = pool.queue.pop_front() {
            // Only the destructor of cancelled work can panic here, and no caller waits for that.
            MutexGuard::unlocked(&mut pool, || drop(catch(work)));
        }

        pool.idle += 1;
        let waited = HAS_WORK.wait_for(&mut pool, IDLE_TIMEOUT);
        pool.idle -= 1;
        if waited.timed_out() && pool.queue.is_empty() && pool.threads > 1 {
            pool.threads -= 1;
            return;
        }
    }
}
