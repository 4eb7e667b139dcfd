//! A simulated thread is a coroutine with its own stack. So blocking code runs as it is written, and gives way wherever it waits.
#![allow(unsafe_code, reason = "code deep in a coroutine has to find the way out of it")]

use std::cell::Cell;
use std::pin::Pin;
use std::ptr;
use std::sync::Arc;
use std::task::{Context, Waker};
use std::time::Duration;

use corosensei::Yielder;

use super::woken::Woken;

/// What the code in a coroutine needs in order to wait.
struct Inside<'a> {
    yielder: &'a Yielder<(), Duration>,
    waker: Waker,
}

thread_local! {
    /// Points into the stack of the running coroutine. Null while none runs.
    static INSIDE: Cell<*const Inside<'static>> = const { Cell::new(ptr::null()) };
}

/// Dropping it unwinds its stack, and runs none of its remaining work.
pub(super) struct Coroutine {
    stack: corosensei::Coroutine<(), Duration, ()>,
    woken: Arc<Woken>,
}

impl Coroutine {
    pub(super) fn new(work: Box<dyn FnOnce() + Send>) -> Self {
        let woken = Arc::new(Woken::default());
        let waker = Waker::from(Arc::clone(&woken));
        let stack = corosensei::Coroutine::new(move |yielder, ()| {
            let inside = Inside { yielder, waker };
            INSIDE.set(ptr::from_ref(&inside).cast());
            work();
        });
        Self { stack, woken }
    }

    /// Whether the future that it waits for can go on.
    pub(super) fn is_woken(&self) -> bool {
        self.woken.is_set()
    }

    /// Runs it until it waits, and returns until when: `Duration::MAX` if it waits for a future. `None` at its end.
    pub(super) fn resume(&mut self) -> Option<Duration> {
        self.woken.take();
        let outer = INSIDE.get();
        let until = self.stack.resume(()).as_yield();
        INSIDE.set(outer);
        until
    }
}

/// Whether the caller is in a coroutine, and so can wait.
pub(super) fn is_inside() -> bool {
    !INSIDE.get().is_null()
}

fn with_inside<T>(work: impl FnOnce(&Inside<'_>) -> T) -> T {
    let inside = INSIDE.get();
    // SAFETY: the pointer is set only while its coroutine runs, since `resume` sets it back and a panic ends the process. So the caller is
    // on that stack, above the value.
    let result = work(unsafe { inside.as_ref() }.expect("only a thread may block, and this is a task"));
    INSIDE.set(inside);
    result
}

/// Lets the other threads run until this time.
pub(super) fn suspend(until: Duration) {
    with_inside(|inside| inside.yielder.suspend(until));
}

pub(super) fn block_on(mut future: Pin<&mut (dyn Future<Output = ()> + '_)>) {
    let waker = with_inside(|inside| inside.waker.clone());
    while future.as_mut().poll(&mut Context::from_waker(&waker)).is_pending() {
        suspend(Duration::MAX);
    }
}
