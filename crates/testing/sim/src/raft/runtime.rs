//! A runtime for openraft in virtual time. Each server has an [`Executor`], which runs only when the simulation says so.
//!
//! Tasks are polled in the order in which they were spawned, not woken. That keeps runs deterministic, because tokio's `watch` wakes its
//! receivers in a random order.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::{Add, AddAssign, Sub, SubAssign};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use futures::FutureExt;
use futures::channel::oneshot;
use futures::future::{BoxFuture, Either, Map, Select, select};
use openraft::{AsyncRuntime, Instant, OptionalSend};
use rand::SeedableRng;
use rand::rngs::SmallRng;

use openraft_rt_tokio::{TokioMpsc, TokioMutex, TokioOneshot, TokioWatch};

/// The maximum number of passes over all tasks while the clock stands still. Exceeding it means that a task spins, and fails the run.
const ROUNDS: usize = 10_000;

thread_local! {
    /// The surroundings of the executor that is running.
    static SURROUNDINGS: RefCell<Surroundings> = RefCell::default();
}

/// The executor state that running tasks reach through a thread-local: the clock, the random seed, timers and newly spawned tasks.
#[derive(Default)]
struct Surroundings {
    now: VirtualInstant,
    seed: u64,
    timers: BTreeMap<VirtualInstant, Vec<Waker>>,
    spawned: Vec<BoxFuture<'static, ()>>,
}

/// The tasks and the clock of one process.
pub(super) struct Executor {
    surroundings: Surroundings,
    tasks: Vec<(BoxFuture<'static, ()>, Arc<Woken>, Waker)>,
}

struct Woken(AtomicBool);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::Relaxed);
    }
}

impl Executor {
    pub(super) fn new(seed: u64) -> Self {
        // Start the clock at one hour, so that openraft can subtract its timeouts from it without underflow.
        let now = VirtualInstant(Duration::from_secs(3600));
        Self { surroundings: Surroundings { now, seed, ..Surroundings::default() }, tasks: Vec::new() }
    }

    pub(super) fn spawn(&mut self, task: impl Future<Output = ()> + Send + 'static) {
        self.surroundings.spawned.push(task.boxed());
    }

    /// Advances the clock by `passed`, and polls the tasks until none is ready.
    pub(super) fn run(&mut self, passed: Duration) {
        let Surroundings { now, timers, .. } = &mut self.surroundings;
        *now += passed;
        while let Some(timer) = timers.first_entry().filter(|timer| timer.key() <= now) {
            timer.remove().into_iter().for_each(Waker::wake);
        }
        SURROUNDINGS.set(std::mem::take(&mut self.surroundings));
        assert!((0..ROUNDS).any(|_| !self.round()), "the tasks of a server never wait");
        self.surroundings = SURROUNDINGS.take();
    }

    /// Polls each woken task once. Returns whether any task was polled.
    fn round(&mut self) -> bool {
        for task in SURROUNDINGS.with_borrow_mut(|around| std::mem::take(&mut around.spawned)) {
            let woken = Arc::new(Woken(AtomicBool::new(true)));
            self.tasks.push((task, Arc::clone(&woken), woken.into()));
        }
        let mut has_polled = false;
        self.tasks.retain_mut(|(task, woken, waker)| {
            if !woken.0.load(Ordering::Relaxed) {
                return true;
            }
            woken.0.store(false, Ordering::Relaxed);
            has_polled = true;
            task.poll_unpin(&mut Context::from_waker(waker)).is_pending()
        });
        has_polled
    }
}

/// The implementation of openraft's `AsyncRuntime` in virtual time.
#[derive(Debug)]
pub(crate) struct VirtualRuntime;

type Raced<R, F> = Either<(R, VirtualSleep), ((), Pin<Box<F>>)>;

impl AsyncRuntime for VirtualRuntime {
    type JoinError = oneshot::Canceled;
    type JoinHandle<T: OptionalSend + 'static> = oneshot::Receiver<T>;
    type Sleep = VirtualSleep;
    type Instant = VirtualInstant;
    type TimeoutError = &'static str;
    type Timeout<R, F: Future<Output = R> + OptionalSend> =
        Map<Select<Pin<Box<F>>, VirtualSleep>, fn(Raced<R, F>) -> Result<R, &'static str>>;
    type ThreadLocalRng = SmallRng;
    type Mpsc = TokioMpsc;
    type Watch = TokioWatch;
    type Oneshot = TokioOneshot;
    type Mutex<T: OptionalSend + 'static> = TokioMutex<T>;

    fn spawn<T: Future<Output: OptionalSend + 'static> + OptionalSend + 'static>(
        task: T,
    ) -> oneshot::Receiver<T::Output> {
        let (done, handle) = oneshot::channel();
        SURROUNDINGS.with_borrow_mut(|around| {
            around.spawned.push(task.map(|output| drop(done.send(output))).boxed())
        });
        handle
    }

    fn sleep(duration: Duration) -> VirtualSleep {
        Self::sleep_until(VirtualInstant::now() + duration)
    }

    fn sleep_until(deadline: VirtualInstant) -> VirtualSleep {
        VirtualSleep(deadline)
    }

    fn timeout<R, F: Future<Output = R> + OptionalSend>(
        duration: Duration,
        future: F,
    ) -> Self::Timeout<R, F> {
        Self::timeout_at(VirtualInstant::now() + duration, future)
    }

    fn timeout_at<R, F: Future<Output = R> + OptionalSend>(
        deadline: VirtualInstant,
        future: F,
    ) -> Self::Timeout<R, F> {
        select(Box::pin(future), VirtualSleep(deadline)).map(|first| match first {
            Either::Left((output, _)) => Ok(output),
            Either::Right(_) => Err("the time is over"),
        })
    }

    /// Always false, because a task's panic is not caught: it ends the whole run.
    fn is_panic(_: &oneshot::Canceled) -> bool {
        false
    }

    fn thread_rng() -> SmallRng {
        SURROUNDINGS.with_borrow_mut(|around| {
            around.seed = around.seed.wrapping_add(1);
            SmallRng::seed_from_u64(around.seed)
        })
    }

    fn new(_: usize) -> Self {
        Self
    }

    fn block_on<F: Future<Output = T>, T>(&mut self, future: F) -> T {
        futures::executor::block_on(future)
    }
}

/// A future that completes at the given virtual time.
pub(crate) struct VirtualSleep(VirtualInstant);

impl Future for VirtualSleep {
    type Output = ();

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        SURROUNDINGS.with_borrow_mut(|around| {
            if self.0 <= around.now {
                return Poll::Ready(());
            }
            around.timers.entry(self.0).or_default().push(context.waker().clone());
            Poll::Pending
        })
    }
}

/// An instant on the virtual clock of one process. The clocks of different servers run at different speeds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct VirtualInstant(Duration);

impl Instant for VirtualInstant {
    fn now() -> Self {
        SURROUNDINGS.with_borrow(|around| around.now)
    }

    fn checked_add(&self, later: Duration) -> Option<Self> {
        self.0.checked_add(later).map(Self)
    }

    fn checked_sub(&self, earlier: Duration) -> Option<Self> {
        self.0.checked_sub(earlier).map(Self)
    }
}

impl Add<Duration> for VirtualInstant {
    type Output = Self;

    fn add(self, later: Duration) -> Self {
        Self(self.0 + later)
    }
}

impl Sub<Duration> for VirtualInstant {
    type Output = Self;

    fn sub(self, earlier: Duration) -> Self {
        Self(self.0 - earlier)
    }
}

impl Sub for VirtualInstant {
    type Output = Duration;

    fn sub(self, earlier: Self) -> Duration {
        self.0.saturating_sub(earlier.0)
    }
}

impl AddAssign<Duration> for VirtualInstant {
    fn add_assign(&mut self, later: Duration) {
        self.0 += later;
    }
}

impl SubAssign<Duration> for VirtualInstant {
    fn sub_assign(&mut self, earlier: Duration) {
        self.0 -= earlier;
    }
}
