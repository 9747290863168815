//! `KeptMailbox`: the messages and local names of a supervised child, between its processes.
//!
//! The rules are in `docs/design/kept-mailboxes.md`.

use std::fmt;
use std::sync::Arc;

use parking_lot::Mutex;

use super::{AnyProcess, Process, Scope, SpawnOptions, catch, fail_after_end};
use crate::call::Inbound;
use crate::exit::ExitReason;
use crate::id::Pid;
use crate::inspect::MessageKind;
use crate::mailbox::{Incoming, Info, Overflow};
use crate::node::{Ended, LocalNode};
use crate::signal::Encoded;
use crate::{EventKind, report};

/// Leads from each process of a supervised child to the one that takes its messages now. The
/// supervisor must [close](Self::close) it.
#[doc(hidden)]
#[derive(Clone)]
pub struct KeptMailbox(Arc<Shared>);

struct Shared {
    /// The id of the child, for the log.
    child: Arc<str>,
    /// Locked for a whole handover, so that a sender which has found the old mailbox sealed waits
    /// until the new one has all earlier messages.
    state: Mutex<State>,
}

struct State {
    keep: Keep,
    template: Option<Template>,
    /// The process that was started last. It may have ended.
    started: Option<Arc<dyn AnyProcess>>,
    /// The process that has taken over its messages and names, and has no task yet.
    next: Option<Arc<dyn AnyProcess>>,
}

/// After which ends of a process its mailbox is kept.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(clippy::exhaustive_enums, reason = "one for each restart policy")]
pub enum Keep {
    Always,
    AfterFailure,
    Never,
}

/// What depends on the type of the child.
#[derive(Clone, Copy)]
struct Template {
    options: SpawnOptions,
    create: fn(&LocalNode, &SpawnOptions) -> Arc<dyn AnyProcess>,
    count_casts: fn(Arc<dyn AnyProcess>) -> usize,
}

impl KeptMailbox {
    /// Creates the mailbox of `child`, which has no process yet.
    #[must_use]
    pub fn new(child: Arc<str>) -> Self {
        let state = Mutex::new(State {
            keep: Keep::Never,
            template: None,
            started: None,
            next: None,
        });
        Self(Arc::new(Shared { child, state }))
    }

    /// Sets after which ends the mailbox is kept.
    pub fn keep(&self, keep: Keep) {
        self.0.state.lock().keep = keep;
    }

    /// Changes `options`, so that a start with them runs in the process that has the messages.
    pub fn prepare<M: Send + 'static>(&self, options: &mut SpawnOptions) {
        let template = Template {
            options: *options,
            create: |node, options| Process::<M>::new(node, options, None),
            count_casts: count_casts::<M>,
        };
        options.unstarted = self.set_template(template);
    }

    /// Records that the child starts as `pid`.
    pub fn occupy(&self, node: &LocalNode, pid: Pid) {
        let Some(process) = node.process(pid) else {
            return;
        };
        process.mailbox().set_kept(self.clone());
        process.mailbox().resume();

        let mut state = self.0.state.lock();
        state.started = Some(process);
        let next = state.next.take();
        let template = state.template;
        drop(state);

        // The child may have started on another node of the program.
        if let Some(next) = next
            && next.pid() != pid
            && let Some(template) = template
        {
            self.discard(&next, template);
        }
    }

    /// Creates the successor of `pid`, which ends, and gives it the local names. `pass_mail` must
    /// seal the mailbox, and move its messages to the given process. Does nothing if the mailbox is
    /// not kept.
    pub fn hand_over(&self, pid: Pid, has_failed: bool, pass_mail: &mut dyn FnMut(Pid)) {
        let mut state = self.0.state.lock();
        let is_kept = match state.keep {
            Keep::Always => true,
            Keep::AfterFailure => has_failed,
            Keep::Never => false,
        };
        let (Some(ending), Some(template)) = (&state.started, state.template) else {
            return;
        };
        if !is_kept || ending.pid() != pid {
            return;
        }

        // No message may be displaced under the lock, because its destructor could send another.
        let node = ending.node();
        let next = (template.create)(node, &template.options.overflow(Overflow::Refuse));
        next.mailbox().suspend();
        node.process_started(Arc::clone(&next));
        pass_mail(next.pid());
        next.mailbox().set_overflow(template.options.overflow);

        node.pass_names(&**ending, &*next);
        state.next = Some(next);
    }

    /// Asks the process to stop after the messages that wait now. Returns `false` if there is none.
    #[must_use]
    pub fn stop_after_messages(&self) -> bool {
        self.ask_to_stop(<dyn AnyProcess>::post)
    }

    /// Asks the process to stop before its next message. Returns `false` if there is none.
    #[must_use]
    pub fn stop_before_messages(&self) -> bool {
        self.ask_to_stop(<dyn AnyProcess>::post_urgent)
    }

    /// Returns the process that was started last, and a future that knows its exit reason even if
    /// it has already ended.
    #[must_use]
    pub fn ended(&self) -> Option<(Pid, Ended)> {
        let started = self.0.state.lock().started.clone()?;
        Some((started.pid(), Ended::of_process(&*started)))
    }

    /// Returns the process that has the messages, if it has not started yet.
    #[must_use]
    pub fn unstarted(&self) -> Option<Pid> {
        self.0.state.lock().next.as_ref().map(|next| next.pid())
    }

    /// Returns `true` if messages wait for a start of the child.
    #[must_use]
    pub fn is_start_needed(&self) -> bool {
        let state = self.0.state.lock();
        let next = state.next.as_ref();
        next.is_some_and(|next| next.mailbox().len() > 0)
    }

    /// Keeps nothing from now on. If no process runs, this frees the names, fails the calls, and
    /// logs the casts.
    pub fn close(&self) {
        let mut state = self.0.state.lock();
        state.started = None;
        let next = state.next.take();
        let template = state.template;
        drop(state);

        if let Some(next) = next
            && let Some(template) = template
        {
            self.discard(&next, template);
        }
    }

    fn set_template(&self, template: Template) -> Option<Pid> {
        let mut state = self.0.state.lock();
        state.template = Some(template);
        state.next.as_ref().map(|next| next.pid())
    }

    fn ask_to_stop(&self, post: fn(&dyn AnyProcess, Info) -> bool) -> bool {
        let Some(started) = self.0.state.lock().started.clone() else {
            return false;
        };
        post(&*started, Info::Stop(ExitReason::Shutdown));
        true
    }

    /// Ends a process that was never started.
    fn discard(&self, process: &Arc<dyn AnyProcess>, template: Template) {
        let node = process.node();
        process.mailbox().seal();
        let dropped = (template.count_casts)(Arc::clone(process));
        if dropped > 0 {
            let child = &*self.0.child;
            report!(
                warn,
                node,
                EventKind::CastsUnhandled,
                child,
                dropped,
                "child is not restarted, and has casts in its mailbox: dropping them"
            );
        }

        let reason = ExitReason::Shutdown;
        let mut scope = Scope::Process(Arc::clone(process));
        // A panic of a destructor has been logged, and no exit reason depends on it.
        let (_panic, unanswered) = scope.run(|| catch(|| process.close()));
        node.free_names(process.pid(), process.relations());
        if let Some(calls) = unanswered {
            fail_after_end(process, calls, &reason);
        }
        node.process_ended(&**process, &reason, None);
    }
}

impl fmt::Debug for KeptMailbox {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("KeptMailbox").field(&self.0.child).finish()
    }
}

impl<M: Send + 'static> Process<M> {
    /// Returns the process that has taken over the mailbox of this one, if that was kept.
    #[doc(hidden)]
    #[cold]
    #[must_use]
    pub fn successor(&self) -> Option<Arc<Self>> {
        match Arc::downcast(self.as_any().successor()?) {
            Ok(successor) => Some(successor),
            Err(_) => unreachable!("the processes of a child have one type"),
        }
    }
}

impl dyn AnyProcess {
    pub(crate) fn successor(&self) -> Option<Arc<Self>> {
        let kept = self.mailbox().kept()?;
        let state = kept.0.state.lock();
        let receiver = state.next.as_ref().or(state.started.as_ref())?;
        if receiver.pid() == self.pid() {
            return None;
        }
        Some(Arc::clone(receiver))
    }
}

impl LocalNode {
    /// Queues an encoded message from the mailbox of its predecessor for `pid`, without any limit.
    #[doc(hidden)]
    pub fn inherit_encoded(&self, pid: Pid, message: Box<Inbound>) {
        if let Some(process) = self.process(pid) {
            message.note_any_receiver(&*process);
            process.mailbox().inherit_encoded(message);
        }
    }

    /// Returns the process that a start with `options` runs in.
    #[inline]
    pub(super) fn process_for<M: Send + 'static>(&self, options: &SpawnOptions) -> Arc<Process<M>> {
        if let Some(pid) = options.unstarted
            && let Ok(process) = self.find(pid)
        {
            return process;
        }
        Process::new(self, options, None)
    }
}

fn count_casts<M: Send + 'static>(process: Arc<dyn AnyProcess>) -> usize {
    let process_type = process.origin().process_type();
    let Ok(process) = Arc::downcast::<Process<M>>(process) else {
        unreachable!("the processes of a child have one type")
    };
    let mut casts = 0;
    process.mailbox().peek(usize::MAX, |item| {
        let is_cast = match item {
            Incoming::Message(message) => process_type.kind_of(message) == MessageKind::Cast,
            Incoming::Encoded(inbound) => {
                !inbound.is_call() && inbound.protocol() != Encoded::WAKE_UP_PROTOCOL
            }
            Incoming::Info(_) => false,
        };
        casts += usize::from(is_cast);
    });
    casts
}
