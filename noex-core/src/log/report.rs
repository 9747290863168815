//! `report!`: the macro with which the library logs each of its warnings and errors.

/// Logs an event of a node, counts it, and keeps it for observers.
///
/// The arguments are the level, the node, the [`EventKind`](crate::EventKind), the fields and the
/// message. Fields work as in `tracing`, and `name?` is an `Option` that is left out if it is
/// `None`. As in `tracing`, `target: …` can come first. Without the node, the event belongs to the
/// current node or to that of `#[noex::main]`, and is only logged if there is neither.
///
/// Lines with the same cause are folded into one with the field `repeated`. The names of the fields
/// decide what belongs to the cause: see `log/cause.rs`. `#[unfolded]` before the fields gives each
/// event its own line.
///
/// `; %name` after the message adds a field that ends the line, for a text that is to be copied.
///
/// # Examples
/// ```
/// use noex_core::{EventKind, LocalNode, report};
///
/// # #[tokio::main(flavor = "current_thread")] async fn main() {
/// let node = LocalNode::start("a@127.0.0.1:4369".parse().unwrap());
/// node.keep_events();
/// let queued = 7_usize;
/// let name = Some("till");
/// report!(warn, node, EventKind::MailboxFull, queued, name?, "mailbox full");
/// assert_eq!(node.events()[0].text, "mailbox full queued=7 name=till");
/// # }
/// ```
#[macro_export]
macro_rules! report {
    (target: $target:expr, $level:ident, EventKind::$kind:ident, $($rest:tt)*) => {
        $crate::report!(@ (
            $target, $level, $crate::log::node().as_ref(), $crate::EventKind::$kind, true
        ) [] $($rest)*)
    };
    (target: $target:expr, $level:ident, $node:expr, $kind:expr, $($rest:tt)*) => {
        $crate::report!(@ ($target, $level, Some(&$node), $kind, true) [] $($rest)*)
    };
    ($level:ident, $($rest:tt)*) => {
        $crate::report!(target: module_path!(), $level, $($rest)*)
    };
    (@ ($target:expr, $level:ident, $node:expr, $kind:expr, true) [] #[unfolded] $($rest:tt)*) => {
        $crate::report!(@ ($target, $level, $node, $kind, false) [] $($rest)*)
    };
    // Each of these rules converts one field into its name and its `Argument`.
    (@ $head:tt [$($done:tt)*] $name:ident = %$arg:expr, $($rest:tt)*) => {
        $crate::report!(@ $head [$($done)* ($name, $crate::log::Argument::Shown(&$arg))] $($rest)*)
    };
    (@ $head:tt [$($done:tt)*] $name:ident = ?$arg:expr, $($rest:tt)*) => {
        $crate::report!(@ $head [$($done)* ($name, $crate::log::Argument::Debug(&$arg))] $($rest)*)
    };
    (@ $head:tt [$($done:tt)*] $name:ident = $arg:expr, $($rest:tt)*) => {
        $crate::report!(@ $head [$($done)* ($name, $crate::log::Plain::argument(&$arg))] $($rest)*)
    };
    (@ $head:tt $done:tt %$arg:ident, $($rest:tt)*) => {
        $crate::report!(@ $head $done $arg = %$arg, $($rest)*)
    };
    (@ $head:tt $done:tt ?$arg:ident, $($rest:tt)*) => {
        $crate::report!(@ $head $done $arg = ?$arg, $($rest)*)
    };
    (@ $head:tt [$($done:tt)*] $arg:ident?, $($rest:tt)*) => {
        $crate::report!(@ $head [
            $($done)* ($arg, $crate::log::Argument::optional($arg.as_ref()))
        ] $($rest)*)
    };
    (@ $head:tt $done:tt $arg:ident, $($rest:tt)*) => {
        $crate::report!(@ $head $done $arg = $arg, $($rest)*)
    };
    (
        @ ($target:expr, $level:ident, $node:expr, $kind:expr, $is_folded:literal)
        [$(($name:ident, $argument:expr))*] $message:literal $(; %$last:ident)? $(,)?
    ) => {{
        const NAMES: &[&str] = &[$(stringify!($name),)* $(stringify!($last))?];
        static SITE: $crate::log::Site = $crate::log::Site::new(NAMES, $is_folded, |line| {
            let [$($name,)* $($last)?] = line.values();
            tracing::$level!(
                target: $target, $($name = $name,)*
                repeated = line.repeated(), mixed_causes = line.has_mixed_causes().then_some(true),
                event = %line.kind().name(), $($last = $last,)? "{}", line.message()
            );
        });
        $crate::log::report(&SITE, $node, $kind, format_args!($message), &[
            $($argument,)* $($crate::log::Argument::Shown(&$last))?
        ]);
    }};
}
