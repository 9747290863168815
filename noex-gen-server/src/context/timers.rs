//! Timers and other work that a server schedules for itself.

use std::any::Any;
use std::time::Duration;

use noex_core::explorer::{Effect, Seen};
use noex_core::inspect::MessageKind;
use noex_core::{Pid, TimerRef, explorer};

use crate::context::moving_timers::CastCodec;
use crate::context::pending_work::Message;
use crate::{Context, GenServer};

/// The limits of the period of an interval timer.
const PERIOD_MIN: Duration = Duration::from_millis(1);
const PERIOD_MAX: Duration = Duration::from_secs(365 * 24 * 3600);

/// Methods for in-memory timers.
///
/// When a timer fires, its message is added to the end of the mailbox, even if the server is busy.
/// Timers are cancelled when their server exits. A cancelled timer delivers nothing, even if it had
/// already fired.
impl<S: GenServer> Context<S> {
    /// Casts `message` to the server itself after `delay`.
    ///
    /// If the handler of a call or a cast sets the timer, it delays the idle stop of an entity by up
    /// to an hour. A timer that fires once can move with a movable or durable state.
    ///
    /// Timers have a resolution of 1 ms. They fire in the order of their deadlines, and a server's
    /// timers with the same deadline fire in the order in which they were started. With
    /// `Duration::ZERO`, the cast queues behind the messages that are already in the mailbox, and
    /// is accepted even if the mailbox is full.
    ///
    /// # Moving to another node
    /// The timer only moves with the state under three conditions:
    ///
    /// - **The `#[noex::server]` block sets the timer with the statement `cx.cast_after(…);`**,
    ///   which names the cast's variant and drops the `TimerRef`.
    /// - **The server has no `#[continue_]` method that runs at the start**, and no `#[connect]`
    ///   handler.
    /// - **The timer can't be a round of a loop**: its handler begins no task, passes `cx` to no
    ///   function, and sets only timers that can move, and the server sends itself no message that
    ///   may set the timer.
    ///
    /// Other timers stay behind, as do intervals, `cx.send_after`, casts that can't be encoded, and
    /// those beyond 1 MiB in all.
    ///
    /// A handler may test a flag, such as `self.is_armed`, and set it to `true` along with a timer.
    /// That timer replaces the moved ones for the same handler, with a warning, so a
    /// `#[serde(skip)]` flag does not make it fire twice.
    ///
    /// # Examples
    /// A lamp that switches itself off a minute after the last motion:
    /// ```
    /// use std::time::Duration;
    ///
    /// use noex::prelude::*;
    /// use noex::process::TimerRef;
    /// use tokio::time::sleep;
    ///
    /// const MINUTE: Duration = Duration::from_secs(60);
    ///
    /// struct Lamp {
    ///     off: TimerRef,
    /// }
    ///
    /// #[noex::server]
    /// impl Lamp {
    ///     fn init(cx: &mut Context<Self>) -> Self {
    ///         Self { off: cx.cast_after(MINUTE, LampCast::SwitchOff) }
    ///     }
    ///
    ///     #[cast]
    ///     fn motion(&mut self, cx: &mut Context<Self>) {
    ///         cx.cancel_timer(self.off);
    ///         self.off = cx.cast_after(MINUTE, LampCast::SwitchOff);
    ///     }
    ///
    ///     #[call]
    ///     fn time_left(&self, cx: &mut Context<Self>) -> Option<Duration> {
    ///         cx.read_timer(self.off)
    ///     }
    ///
    ///     #[cast]
    ///     fn switch_off(&self) -> Flow {
    ///         Flow::Stop(ExitReason::Normal)
    ///     }
    /// }
    ///
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let _node = Node::start_local().await;
    /// let lamp = Lamp::start(()).await?;
    /// sleep(Duration::from_secs(45)).await;
    /// assert_eq!(lamp.time_left().await?, Some(Duration::from_secs(15)));
    ///
    /// lamp.motion()?;
    /// assert_eq!(lamp.time_left().await?, Some(MINUTE));
    /// assert_eq!(lamp.ended().await, ExitReason::Normal);
    /// # Ok(())
    /// # }
    /// ```
    pub fn cast_after(&self, delay: Duration, message: S::Cast) -> TimerRef {
        self.start_once(delay, Message::cast::<S>(message), None)
    }

    /// Replaces `cast_after` where `#[noex::server]` finds that the timer can move with the state.
    #[doc(hidden)]
    pub fn __cast_after_moving(&self, delay: Duration, message: S::Cast) -> TimerRef {
        let codec = const { CastCodec::of::<S>() };
        self.start_once(delay, Message::cast::<S>(message), codec)
    }

    /// The same for a timer that a flag guards. A skipped flag is `false` after a move, so this timer
    /// replaces the moved ones for its handler.
    #[doc(hidden)]
    pub fn __cast_after_guarded(&self, delay: Duration, message: S::Cast) -> TimerRef {
        let message = Message::cast::<S>(message);
        self.pending_work()
            .replace_moved_timers(self.node(), self.pid(), &message);
        self.start_once(delay, message, const { CastCodec::of::<S>() })
    }

    /// Sends `message` to the server itself after `delay`. It is passed to
    /// [`handle_info`](GenServer::handle_info) as an
    /// [`Info::Other`](noex_core::mailbox::Info::Other), as with OTP's `send_after`.
    ///
    /// # Examples
    /// Unlike a cast, the message is private to the server, and need not be serializable. In this
    /// quiz, the points for an answer decrease every second until time runs out:
    /// ```
    /// use std::time::Duration;
    ///
    /// use noex::prelude::*;
    /// use tokio::time::sleep;
    ///
    /// struct Quiz {
    ///     points: u32,
    /// }
    ///
    /// struct Tick;
    /// struct TimeUp;
    ///
    /// #[noex::server]
    /// impl Quiz {
    ///     fn init(cx: &mut Context<Self>) -> Self {
    ///         cx.send_interval(Duration::from_secs(1), || Tick);
    ///         cx.send_after(Duration::from_secs(10), TimeUp);
    ///         Self { points: 100 }
    ///     }
    ///
    ///     #[info]
    ///     fn tick(&mut self, _tick: Tick) {
    ///         self.points -= 1;
    ///     }
    ///
    ///     #[info]
    ///     fn time_up(&self, _time_up: TimeUp) -> Flow {
    ///         Flow::Stop(ExitReason::Normal)
    ///     }
    ///
    ///     #[call]
    ///     fn answer(&self) -> u32 {
    ///         self.points
    ///     }
    /// }
    ///
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let _node = Node::start_local().await;
    /// let quiz = Quiz::start(()).await?;
    /// sleep(Duration::from_millis(3_500)).await;
    /// assert_eq!(quiz.answer().await?, 97);
    /// sleep(Duration::from_secs(7)).await;
    /// assert_eq!(quiz.answer().await, Err(CallError::NoProcess));
    /// # Ok(())
    /// # }
    /// ```
    pub fn send_after(&self, delay: Duration, message: impl Any + Send) -> TimerRef {
        self.start_once(delay, Message::Info(Box::new(message)), None)
    }

    fn start_once(
        &self,
        delay: Duration,
        message: Message,
        codec: Option<&'static CastCodec>,
    ) -> TimerRef {
        explorer::sets_timer(delay);
        let work = self.active_work();
        let last_message = self.last_message();
        let start = || self.node().start_or_post_timer(self.process(), delay);
        work.start_once(&start, message, last_message, codec)
    }

    /// Like [`send_after`](Self::send_after), but sends `message` to another process on this node.
    /// The timer is cancelled if this server exits. A message that was already delivered stays in
    /// the receiver's mailbox.
    ///
    /// # Examples
    /// A player that tells its opponent to give up after a minute:
    /// ```
    /// use std::time::Duration;
    ///
    /// use noex::prelude::*;
    ///
    /// struct Player;
    /// struct Forfeit;
    ///
    /// #[noex::server]
    /// impl Player {
    ///     fn init() -> Self {
    ///         Self
    ///     }
    ///
    ///     #[cast]
    ///     fn wait_for(&self, opponent: Pid, cx: &mut Context<Self>) {
    ///         cx.send_after_to(opponent, Duration::from_secs(60), Forfeit);
    ///     }
    ///
    ///     #[info]
    ///     fn forfeit(&self, _forfeit: Forfeit) -> Flow {
    ///         Flow::Stop(ExitReason::Normal)
    ///     }
    /// }
    ///
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let _node = Node::start_local().await;
    /// let ann = Player::start(()).await?;
    /// let bob = Player::start(()).await?;
    /// ann.wait_for(bob.pid())?;
    /// assert_eq!(bob.ended().await, ExitReason::Normal);
    /// # Ok(())
    /// # }
    /// ```
    pub fn send_after_to(&self, to: Pid, delay: Duration, message: impl Any + Send) -> TimerRef {
        if to == self.pid() {
            return self.send_after(delay, message);
        }
        self.node()
            .post_after(self.pid(), to, delay, Box::new(message))
    }

    /// Calls `make` once every `period`, and casts the result to the server itself. The minimum
    /// period is 1 ms. If the server is too busy to keep up, it skips the missed ticks.
    ///
    /// The interval does not drift. For a fixed delay between runs, call `cast_after` at the end of
    /// the handler instead.
    ///
    /// # Examples
    /// A rate limiter that allows one request per second:
    /// ```
    /// use std::time::Duration;
    ///
    /// use noex::prelude::*;
    /// use tokio::time::sleep;
    ///
    /// struct Limiter {
    ///     has_token: bool,
    /// }
    ///
    /// #[noex::server]
    /// impl Limiter {
    ///     fn init(cx: &mut Context<Self>) -> Self {
    ///         cx.cast_interval(Duration::from_secs(1), || LimiterCast::Refill);
    ///         Self { has_token: true }
    ///     }
    ///
    ///     #[cast]
    ///     fn refill(&mut self) {
    ///         self.has_token = true;
    ///     }
    ///
    ///     #[call]
    ///     fn admit(&mut self) -> bool {
    ///         std::mem::take(&mut self.has_token)
    ///     }
    /// }
    ///
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let _node = Node::start_local().await;
    /// let limiter = Limiter::start(()).await?;
    /// assert!(limiter.admit().await?);
    /// assert!(!limiter.admit().await?);
    /// sleep(Duration::from_millis(1_100)).await;
    /// assert!(limiter.admit().await?);
    /// # Ok(())
    /// # }
    /// ```
    pub fn cast_interval(
        &self,
        period: Duration,
        mut make: impl FnMut() -> S::Cast + Send + 'static,
    ) -> TimerRef {
        self.every(period, Box::new(move || Message::cast::<S>(make())))
    }

    /// Like [`cast_interval`](Self::cast_interval), but passes the messages to
    /// [`handle_info`](GenServer::handle_info).
    ///
    /// # Examples
    /// See [`send_after`](Self::send_after).
    pub fn send_interval<T: Any + Send>(
        &self,
        period: Duration,
        mut make: impl FnMut() -> T + Send + 'static,
    ) -> TimerRef {
        self.every(period, Box::new(move || Message::Info(Box::new(make()))))
    }

    /// Cancels a timer and returns the remaining time. Returns `None` if the timer had already
    /// delivered its message, or had already been cancelled.
    ///
    /// # Examples
    /// See [`cast_after`](Self::cast_after).
    pub fn cancel_timer(&self, timer: TimerRef) -> Option<Duration> {
        explorer::sees(Seen::Cancels("plain timer"));
        let is_own = self.pending_work().forget(timer);
        let left = self.node().cancel_timer(self.pid(), timer);
        // If the timer has expired, but its message was not handled yet, no time is left.
        match left {
            None if is_own => Some(Duration::ZERO),
            left => left,
        }
    }

    /// Returns the time remaining until a timer fires. Returns `None` if the timer has already
    /// delivered its message, or was cancelled.
    ///
    /// # Examples
    /// See [`cast_after`](Self::cast_after).
    #[must_use]
    pub fn read_timer(&self, timer: TimerRef) -> Option<Duration> {
        match self.node().read_timer(self.pid(), timer) {
            None if self.pending_work().has(timer) => Some(Duration::ZERO),
            left => left,
        }
    }

    fn every(&self, period: Duration, make: Box<dyn FnMut() -> Message + Send>) -> TimerRef {
        explorer::sets_timer(period);
        explorer::sees(Seen::SetsUp("plain timer"));
        let period = period.clamp(PERIOD_MIN, PERIOD_MAX);
        self.active_work()
            .start_every(self.node(), self.pid(), period, make, self.last_message())
    }

    /// Returns the kind of the message that is being handled, or `None` during the start.
    pub(crate) fn last_message(&self) -> Option<MessageKind> {
        self.process().mailbox().last_kind()
    }
}

/// Methods for running follow-up work between messages, and for handling idle periods.
impl<S: GenServer> Context<S> {
    /// Passes `value` to [`handle_continue`](GenServer::handle_continue) before the next message is
    /// handled. If you call this method several times, the values are handled in order.
    ///
    /// # Examples
    /// This server replies first and sorts its list afterwards. The list is still sorted before the
    /// next message is handled:
    /// ```
    /// use noex::prelude::*;
    ///
    /// struct Scores(Vec<u32>);
    ///
    /// #[noex::server]
    /// impl Scores {
    ///     fn init() -> Self {
    ///         Self(Vec::new())
    ///     }
    ///
    ///     #[call]
    ///     fn import(&mut self, scores: Vec<u32>, cx: &mut Context<Self>) {
    ///         self.0.extend(scores);
    ///         cx.continue_with(ScoresContinue::Sort { keep: 2 });
    ///     }
    ///
    ///     #[continue_]
    ///     fn sort(&mut self, keep: usize) {
    ///         self.0.sort_by(|one, other| other.cmp(one));
    ///         self.0.truncate(keep);
    ///     }
    ///
    ///     #[call]
    ///     fn best(&self) -> Vec<u32> {
    ///         self.0.clone()
    ///     }
    /// }
    ///
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let _node = Node::start_local().await;
    /// let scores = Scores::start(()).await?;
    /// scores.import(vec![7, 42, 19]).await?;
    /// assert_eq!(scores.best().await?, [42, 19]);
    /// # Ok(())
    /// # }
    /// ```
    pub fn continue_with(&self, value: impl Any + Send) {
        explorer::did(|| Effect::Continues);
        self.pending_work()
            .continue_with(Box::new(value), self.last_message());
    }

    /// Delivers [`Info::Idle`](noex_core::mailbox::Info::Idle) once the server has been idle for
    /// the duration given by `after`. `None` disables the idle timeout.
    ///
    /// As in OTP, every handled message resets the idle timeout, including timer messages. After
    /// `Info::Idle` is delivered, it is not delivered again until the server has handled another
    /// message.
    ///
    /// If an entity type has an idle timeout, its entities stop instead of receiving `Info::Idle`.
    ///
    /// The idle timeout stays set until you change it, unlike in OTP, where each callback returns
    /// the timeout.
    ///
    /// # Examples
    /// A cache that frees its memory when it has not been used for a minute:
    /// ```
    /// use std::time::Duration;
    ///
    /// use noex::prelude::*;
    /// use tokio::time::sleep;
    ///
    /// struct Cache(Vec<String>);
    ///
    /// #[noex::server]
    /// impl Cache {
    ///     fn init(cx: &mut Context<Self>) -> Self {
    ///         cx.set_idle_timeout(Some(Duration::from_secs(60)));
    ///         Self(Vec::new())
    ///     }
    ///
    ///     #[call]
    ///     fn add(&mut self, page: String) -> usize {
    ///         self.0.push(page);
    ///         self.0.len()
    ///     }
    ///
    ///     #[info]
    ///     fn notified(&mut self, info: Info, cx: &mut Context<Self>) {
    ///         if matches!(info, Info::Idle) {
    ///             self.0 = Vec::new();
    ///             cx.hibernate();
    ///         }
    ///     }
    /// }
    ///
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let _node = Node::start_local().await;
    /// let cache = Cache::start(()).await?;
    /// assert_eq!(cache.add("/".into()).await?, 1);
    /// assert_eq!(cache.add("/about".into()).await?, 2);
    /// sleep(Duration::from_secs(61)).await;
    /// assert_eq!(cache.add("/".into()).await?, 1);
    /// # Ok(())
    /// # }
    /// ```
    pub fn set_idle_timeout(&self, after: Option<Duration>) {
        let after = after.map(|after| after.min(PERIOD_MAX));
        self.pending_work().set_idle(self.node(), self.pid(), after);
    }

    /// Frees unused mailbox memory before the next message. Use this if the server expects to be
    /// idle for a long time.
    ///
    /// # Examples
    /// See [`set_idle_timeout`](Self::set_idle_timeout).
    pub fn hibernate(&self) {
        self.pending_work().hibernate();
    }
}
