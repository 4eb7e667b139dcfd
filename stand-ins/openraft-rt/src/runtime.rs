//! [`AsyncRuntime`]: tasks, timers and channels.

use std::fmt::{Debug, Display};
use std::future::Future;
use std::io;
use std::pin::pin;
use std::time::Duration;

use futures::FutureExt;
use futures::channel::oneshot;
use futures::future::{Either, select};

use crate::{
    CancelHandle, Instant, Mpsc, MpscReceiver, Mutex, Oneshot, OptionalSend, Select2, Select3, Select4,
    TryRecvError, Watch,
};

/// Threads of a runtime that [`AsyncRuntime::run`] creates.
const THREADS: usize = 8;

/// An asynchronous runtime with its channels.
pub trait AsyncRuntime: Debug + Sized + 'static {
    /// Why a task has no result.
    type JoinError: Debug + Display + OptionalSend;
    /// The handle of a task.
    type JoinHandle<T: OptionalSend + 'static>: Future<Output = Result<T, Self::JoinError>>
        + OptionalSend
        + Unpin;
    /// A timer.
    type Sleep: Future<Output = ()> + OptionalSend;
    /// The clock.
    type Instant: Instant;
    /// The error of a time-out.
    type TimeoutError: Debug + Display + OptionalSend;
    /// A future with a time-out.
    type Timeout<R, T: Future<Output = R> + OptionalSend>: Future<Output = Result<R, Self::TimeoutError>>
        + OptionalSend;
    /// The random number generator of a thread.
    type ThreadLocalRng: rand::Rng;
    /// Channels with many senders and one receiver.
    type Mpsc: Mpsc;
    /// Watched values.
    type Watch: Watch;
    /// Channels for one value.
    type Oneshot: Oneshot;
    /// Asynchronous locks.
    type Mutex<T: OptionalSend + 'static>: Mutex<T>;

    /// Runs a future as a task.
    fn spawn<T>(future: T) -> Self::JoinHandle<T::Output>
    where
        T: Future + OptionalSend + 'static,
        T::Output: OptionalSend + 'static;

    /// Waits for `duration`.
    fn sleep(duration: Duration) -> Self::Sleep;

    /// Waits until `deadline`.
    fn sleep_until(deadline: Self::Instant) -> Self::Sleep;

    /// Limits `future` to `duration`.
    fn timeout<R, F: Future<Output = R> + OptionalSend>(duration: Duration, future: F)
    -> Self::Timeout<R, F>;

    /// Limits `future` to the time until `deadline`.
    fn timeout_at<R, F: Future<Output = R> + OptionalSend>(
        deadline: Self::Instant,
        future: F,
    ) -> Self::Timeout<R, F>;

    /// Whether a task has panicked.
    fn is_panic(join_error: &Self::JoinError) -> bool;

    /// The random number generator of this thread.
    fn thread_rng() -> Self::ThreadLocalRng;

    /// Creates a runtime for tests.
    fn new(threads: usize) -> Self;

    /// Runs a future on this thread.
    fn block_on<F: Future<Output = T>, T>(&mut self, future: F) -> T;

    /// Runs a future on a new runtime.
    fn run<F: Future<Output = T>, T>(future: F) -> T {
        Self::new(THREADS).block_on(future)
    }

    /// Runs blocking work in a separate thread.
    fn spawn_blocking<F, T>(work: F) -> impl Future<Output = Result<T, io::Error>> + Send
    where
        F: FnOnce() -> T + Send + 'static,
        T: Send + 'static,
    {
        let (done, waiter) = oneshot::channel();
        // An error means that the caller has stopped waiting.
        let started = std::thread::Builder::new().spawn(move || done.send(work()).ok());
        async move {
            started?;
            waiter.await.map_err(|_| io::Error::other("the thread ended without a result: it has panicked"))
        }
    }

    /// The next message of a queue; [`TryRecvError::Empty`] if there is none before `deadline`.
    fn mpsc_recv_deadline<T: OptionalSend>(
        receiver: &mut <Self::Mpsc as Mpsc>::Receiver<T>,
        deadline: Self::Instant,
    ) -> impl Future<Output = Result<T, TryRecvError>> + OptionalSend {
        async move {
            // Take an existing message without a timer.
            match receiver.try_recv() {
                Err(TryRecvError::Empty) if Self::Instant::now() < deadline => {}
                known => return known,
            }
            match Self::timeout_at(deadline, receiver.recv()).await {
                Ok(received) => received.ok_or(TryRecvError::Disconnected),
                Err(_) => Err(TryRecvError::Empty),
            }
        }
    }

    /// Returns the output of the first future that is ready, `a` if both are. The other one is dropped.
    fn select2<A, B>(a: A, b: B) -> impl Future<Output = Select2<A::Output, B::Output>> + OptionalSend
    where
        A: Future + OptionalSend,
        B: Future + OptionalSend,
    {
        async move {
            let (a, b) = (pin!(a), pin!(b));
            match select(a, b).await {
                Either::Left((output, _)) => Select2::First(output),
                Either::Right((output, _)) => Select2::Second(output),
            }
        }
    }

    /// Like [`select2`](Self::select2) with three futures.
    fn select3<A, B, C>(
        a: A,
        b: B,
        c: C,
    ) -> impl Future<Output = Select3<A::Output, B::Output, C::Output>> + OptionalSend
    where
        A: Future + OptionalSend,
        B: Future + OptionalSend,
        C: Future + OptionalSend,
    {
        Self::select2(a, Self::select2(b, c)).map(|first| match first {
            Select2::First(output) => Select3::First(output),
            Select2::Second(Select2::First(output)) => Select3::Second(output),
            Select2::Second(Select2::Second(output)) => Select3::Third(output),
        })
    }

    /// Like [`select2`](Self::select2) with four futures.
    fn select4<A, B, C, D>(
        a: A,
        b: B,
        c: C,
        d: D,
    ) -> impl Future<Output = Select4<A::Output, B::Output, C::Output, D::Output>> + OptionalSend
    where
        A: Future + OptionalSend,
        B: Future + OptionalSend,
        C: Future + OptionalSend,
        D: Future + OptionalSend,
    {
        Self::select2(Self::select2(a, b), Self::select2(c, d)).map(|first| match first {
            Select2::First(Select2::First(output)) => Select4::First(output),
            Select2::First(Select2::Second(output)) => Select4::Second(output),
            Select2::Second(Select2::First(output)) => Select4::Third(output),
            Select2::Second(Select2::Second(output)) => Select4::Fourth(output),
        })
    }

    /// A future with a handle that cancels it. A cancelled future returns `None` and is not polled again.
    fn cancellable<F: Future + OptionalSend>(
        future: F,
    ) -> (CancelHandle<Self>, impl Future<Output = Option<F::Output>> + OptionalSend) {
        let (handle, cancelled) = CancelHandle::new();
        (handle, Self::cancellable_by(future, cancelled))
    }

    /// A future that is cancelled when `cancel` is ready. If both are ready, it is cancelled.
    fn cancellable_by<F: Future + OptionalSend, C: Future + OptionalSend>(
        future: F,
        cancel: C,
    ) -> impl Future<Output = Option<F::Output>> + OptionalSend {
        Self::select2(cancel, future).map(|first| match first {
            Select2::First(_) => None,
            Select2::Second(output) => Some(output),
        })
    }
}
