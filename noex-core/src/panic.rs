//! Catches the panics of the program's code, with their messages and locations.

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::io::Write;
use std::panic::{AssertUnwindSafe, PanicHookInfo, catch_unwind, set_hook, take_hook};
use std::pin::Pin;
use std::sync::{Arc, Once};
use std::task::{Context, Poll};

use pin_project_lite::pin_project;
use tracing::level_filters::LevelFilter;

use crate::exit::Panic;
use crate::log::note_subscriber_panic;
use crate::report;

thread_local! {
    static LOCATION: RefCell<Option<Arc<str>>> = const { RefCell::new(None) };
    /// Set within [`catch_quietly`].
    static IS_QUIET: Cell<bool> = const { Cell::new(false) };
}

/// Runs `work` and returns a panic as an error. After a panic, the caller must drop the state that
/// `work` borrowed instead of using it, because its invariants may be broken.
///
/// # Errors
/// Returns the message of the panic. The location is only known if a node was started before,
/// because this installs the panic hook that records it.
///
/// # Examples
/// ```
/// use noex_core::process::catch;
///
/// let broken = catch(|| -> u32 { panic!("no disk") }).unwrap_err();
/// assert_eq!(&*broken.message, "no disk");
/// ```
#[expect(clippy::missing_panics_doc, reason = "it can't panic")]
pub fn catch<T>(work: impl FnOnce() -> T) -> Result<T, Panic> {
    // Without optimization, `catch_unwind` is several functions for each type of `work`. So a debug
    // build shares one instance of it, at the cost of a dynamic call.
    if cfg!(debug_assertions) {
        let mut work = Some(work);
        let mut done = None;
        let caught = catch_dynamic(&mut || {
            if let Some(work) = work.take() {
                done = Some(work());
            }
        });
        match done {
            Some(done) => Ok(done),
            None => Err(caught.expect("only a panic leaves no result")),
        }
    } else {
        match catch_unwind(AssertUnwindSafe(work)) {
            Ok(done) => Ok(done),
            Err(payload) => Err(panic_of(payload)),
        }
    }
}

/// Runs `work` and ignores its panic, which the panic hooks of noex neither report nor pass on.
/// This is for code of the user that gets made-up input.
pub(crate) fn catch_quietly(work: &mut dyn FnMut()) {
    if !std::thread::panicking() {
        install_hook();
    }
    let was_quiet = IS_QUIET.replace(true);
    let _panic = catch_dynamic(work);
    IS_QUIET.set(was_quiet);
}

/// Drops the value in `place`, and ignores a panic of its destructor.
pub(crate) fn drop_silently(place: &mut dyn Clear) {
    drop(catch(|| place.clear()));
}

/// An `Option` of any type.
pub(crate) trait Clear {
    fn clear(&mut self);
}

impl<T> Clear for Option<T> {
    fn clear(&mut self) {
        let _dropped = self.take();
    }
}

/// Runs `work`, and returns its panic if there is one.
fn catch_dynamic(work: &mut dyn FnMut()) -> Option<Panic> {
    catch_unwind(AssertUnwindSafe(work)).err().map(panic_of)
}

/// Like [`catch`], for a future.
pub fn catch_future<F: Future>(future: F) -> impl Future<Output = Result<F::Output, Panic>> {
    Catching { future }
}

pin_project! {
    struct Catching<F> {
        #[pin]
        future: F,
    }
}

impl<F: Future> Future for Catching<F> {
    type Output = Result<F::Output, Panic>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        match catch(|| self.project().future.poll(cx)) {
            Ok(Poll::Pending) => Poll::Pending,
            Ok(Poll::Ready(done)) => Poll::Ready(Ok(done)),
            Err(panic) => Poll::Ready(Err(panic)),
        }
    }
}

/// Runs `work` while a panic unwinds. A panic in `work` does not replace the recorded location of
/// that panic.
pub(crate) fn keeping_location<T>(work: impl FnOnce() -> T) -> T {
    let location = replace_location(None);
    let done = work();
    replace_location(location);
    done
}

/// Installs a panic hook that records the location of a panic and then calls the previous hook. The
/// hook affects the whole program, but std reports the location in no other way.
pub(crate) fn install_hook() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        if cfg!(panic = "abort") {
            warn_of_abort();
        }
        let next = take_hook();
        set_hook(Box::new(move |info| {
            if !is_panic_quiet() {
                note_panic(info);
                next(info);
            }
        }));
    });
}

/// Records the location of a panic for its exit reason. A hook that replaces the one of the node
/// must call this.
#[doc(hidden)]
pub fn note_panic(info: &PanicHookInfo<'_>) {
    note_subscriber_panic();
    replace_location(info.location().map(|place| Arc::from(place.to_string())));
}

/// Returns `true` if a panic hook must ignore the current panic, because noex has provoked it.
#[doc(hidden)]
#[must_use]
pub fn is_panic_quiet() -> bool {
    IS_QUIET.get()
}

fn warn_of_abort() {
    let text = "this program was built with `panic = \"abort\"`, so supervision can't work: a panic \
                in any server ends the whole program; remove the setting from the profile in \
                Cargo.toml";
    if LevelFilter::current() == LevelFilter::OFF {
        // There is no log, and no other place to report that this fails.
        let _ignored = writeln!(std::io::stderr(), "noex: {text}");
    } else {
        report!(warn, EventKind::BadSetting, "{text}");
    }
}

fn replace_location(location: Option<Arc<str>>) -> Option<Arc<str>> {
    // Access fails while the thread exits. No process reads the location then.
    LOCATION
        .try_with(|slot| slot.replace(location))
        .unwrap_or_default()
}

#[cold]
fn panic_of(payload: Box<dyn Any + Send>) -> Panic {
    let location = replace_location(None);
    let payload = match payload.downcast::<Panic>() {
        // The panic was caught before, and raised again with `resume_unwind`.
        Ok(panic) => return *panic,
        Err(payload) => payload,
    };
    let panic = Panic::new(message_of(&*payload), location);
    // A payload can be any value, so its destructor can panic, with another such payload.
    if let Err(next) = catch_unwind(AssertUnwindSafe(|| drop(payload)))
        && !(next.is::<&'static str>() || next.is::<String>())
    {
        Box::leak(next);
    }
    panic
}

fn message_of(payload: &(dyn Any + Send)) -> Arc<str> {
    if let Some(text) = payload.downcast_ref::<&'static str>() {
        return Arc::from(*text);
    }
    match payload.downcast_ref::<String>() {
        Some(text) => Arc::from(text.as_str()),
        None => Arc::from("panic with a payload that is not a string"),
    }
}
