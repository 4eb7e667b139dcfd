//! Threads, and work that blocks.
//!
//! A simulator switches between threads only in [`sleep`], [`block_on`] and [`Thread::join`]. So a thread must hold no mutex during these
//! calls, and must not wait for another thread in any other way.

use std::io;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::oneshot;
use tokio::task::{JoinError, JoinHandle};

use crate::simulator::{Simulator, ThreadId, installed};

/// A thread. It goes on if this is dropped.
pub struct Thread(Kind);

enum Kind {
    Real(std::thread::JoinHandle<()>),
    Simulated(&'static dyn Simulator, ThreadId),
}

impl Thread {
    /// Starts a thread.
    pub fn spawn(name: &str, work: impl FnOnce() + Send + 'static) -> io::Result<Self> {
        Ok(Self(match installed() {
            None => Kind::Real(std::thread::Builder::new().name(name.to_owned()).spawn(work)?),
            Some(simulator) => Kind::Simulated(simulator, simulator.spawn(Box::new(work))),
        }))
    }

    /// Waits for the end of the thread. A panic is ignored, since it was reported when it happened.
    pub fn join(self) {
        match self.0 {
            Kind::Real(thread) => drop(thread.join()),
            Kind::Simulated(simulator, thread) => simulator.join(thread),
        }
    }
}

/// Blocks this thread for some time. A task must not call it.
pub fn sleep(time: Duration) {
    match installed() {
        None => std::thread::sleep(time),
        Some(simulator) => simulator.sleep(time),
    }
}

/// Blocks this thread until `future` is ready, such as a channel's next item. A task must not call it.
pub fn block_on<T>(future: impl Future<Output = T>) -> T {
    let Some(simulator) = installed() else { return futures::executor::block_on(future) };
    let mut output = None;
    simulator.block_on(pin!(async { output = Some(future.await) }));
    output.expect("the simulator returns when the future is ready")
}

/// Does long work in a task. The runtime's other tasks go on in another thread, if it can have one.
pub fn block_in_place<T>(work: impl FnOnce() -> T) -> T {
    match Handle::try_current().is_ok_and(|runtime| runtime.runtime_flavor() == RuntimeFlavor::MultiThread) {
        true => tokio::task::block_in_place(work),
        false => work(),
    }
}

/// Does `work` in a thread of the current runtime's pool. The work goes on if the result is dropped.
pub fn spawn_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> BlockingWork<T> {
    let (done, result) = oneshot::channel();
    BlockingWork { task: spawn_boxed(Box::new(move || drop(done.send(work())))), result }
}

fn spawn_boxed(work: Box<dyn FnOnce() + Send>) -> JoinHandle<()> {
    let Some(simulator) = installed() else { return tokio::task::spawn_blocking(work) };
    let (running, ended) = oneshot::channel::<()>();
    simulator.spawn(Box::new(move || {
        work();
        drop(running);
    }));
    tokio::spawn(async { drop(ended.await) })
}

/// The result of [`spawn_blocking`]. It is an error if the work has panicked, or if the runtime ended before it began.
#[derive(Debug)]
pub struct BlockingWork<T> {
    task: JoinHandle<()>,
    result: oneshot::Receiver<T>,
}

impl<T> Future for BlockingWork<T> {
    type Output = Result<T, JoinError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        ready!(Pin::new(&mut self.task).poll(context))?;
        Poll::Ready(Ok(self.result.try_recv().expect("work that has ended has sent its result")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn blocking_work_can_wait_for_a_task_and_reports_its_panic() {
        let (give, mut given) = tokio::sync::mpsc::channel(1);
        let sum = spawn_blocking(move || std::iter::from_fn(|| block_on(given.recv())).sum::<u32>());
        // More items than a task's budget in Tokio, which must not apply to the thread.
        for _ in 0..1000 {
            give.send(1).await.expect("the thread receives");
        }
        drop(give);
        assert_eq!(sum.await.ok(), Some(1000));
        assert!(spawn_blocking::<()>(|| panic!("on purpose")).await.is_err_and(|error| error.is_panic()));
    }
}
