//! The scheduler. The seed picks one of the threads that can run, and that thread makes one step.
//!
//! A step of a Tokio runtime lasts until it asks the kernel for events. A step of another thread lasts until it waits.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::task::{Poll, Waker};
use std::time::Duration;

use quartet_host::simulator::ThreadId;
use tokio::runtime::{Builder, Handle, Runtime, RuntimeMetrics};

use super::coroutine::{self, Coroutine};
use super::machine::{self, Machine};
use super::{network, now, random};

/// How often a thread looks whether another one has ended.
const JOIN_INTERVAL: Duration = Duration::from_millis(1);

/// How long after a pause a process hears of its sockets. Linux interrupts `epoll_wait` at SIGCONT, so Tokio runs its timers first.
const DEAF_AFTER_PAUSE: Duration = Duration::from_millis(1);

thread_local! {
    static THREADS: RefCell<Vec<Thread>> = const { RefCell::new(Vec::new()) };
    static LAST_ID: Cell<u64> = const { Cell::new(0) };
    /// Ends the step of the running runtime.
    static STEP_END: Cell<Option<Waker>> = const { Cell::new(None) };
    /// Until when the running runtime has nothing to do, once it has said so.
    static PARKED_UNTIL: Cell<Option<Duration>> = const { Cell::new(None) };
    static IS_KILLING: Cell<bool> = const { Cell::new(false) };
}

struct Thread {
    id: ThreadId,
    machine: Machine,
    /// `None` during its step.
    body: Option<Body>,
    waits_until: Duration,
    paused_until: Duration,
    is_ending: bool,
}

enum Body {
    Runtime(Box<Runtime>, RuntimeMetrics),
    /// Blocking work may spawn tasks on the runtime that has started it.
    Blocking(Coroutine, Option<Handle>),
}

impl Thread {
    fn due(&self) -> Duration {
        let is_woken = match &self.body {
            Some(Body::Runtime(_, metrics)) => self.is_ending || metrics.global_queue_depth() > 0,
            Some(Body::Blocking(coroutine, _)) => self.waits_until == Duration::MAX && coroutine.is_woken(),
            None => false,
        };
        if is_woken { self.paused_until } else { self.paused_until.max(self.waits_until) }
    }
}

impl Body {
    /// Returns until when the thread waits, or `None` at its end.
    fn step(&mut self) -> Option<Duration> {
        match self {
            Self::Runtime(runtime, _) => Some(runtime.block_on(poll_fn(|context| {
                PARKED_UNTIL.take().map(Poll::Ready).unwrap_or_else(|| {
                    STEP_END.set(Some(context.waker().clone()));
                    Poll::Pending
                })
            }))),
            Self::Blocking(coroutine, runtime) => {
                let _entered = runtime.as_ref().map(Handle::enter);
                coroutine.resume()
            }
        }
    }
}

/// Ends the step of the running runtime, whose next timer is due after `timeout`.
pub(super) fn park(timeout: Option<Duration>) {
    if let Some(end) = STEP_END.take() {
        PARKED_UNTIL.set(Some(timeout.map_or(Duration::MAX, |timeout| now() + timeout)));
        end.wake();
    }
}

fn add(body: Body, waits_until: Duration) -> ThreadId {
    let id = ThreadId(LAST_ID.replace(LAST_ID.get() + 1));
    let (machine, paused_until) = (machine::current(), Duration::ZERO);
    THREADS.with_borrow_mut(|threads| {
        threads.push(Thread { id, machine, body: Some(body), waits_until, paused_until, is_ending: false })
    });
    id
}

fn with<T>(id: ThreadId, work: impl FnOnce(&mut Thread) -> T) -> Option<T> {
    THREADS.with_borrow_mut(|threads| threads.iter_mut().find(|thread| thread.id == id).map(work))
}

fn remove(is_meant: impl Fn(&Thread) -> bool) -> Option<Thread> {
    THREADS.with_borrow_mut(|threads| Some(threads.remove(threads.iter().position(is_meant)?)))
}

/// Starts a Tokio runtime on the current machine.
pub fn start_runtime() -> (ThreadId, Handle) {
    // The fewer tasks run in a step, the more often another thread comes between them.
    let tasks_in_a_step = random::pick(&[2, 8, 61, 61]);
    let runtime = Builder::new_current_thread()
        .event_interval(tasks_in_a_step)
        .enable_all()
        .build()
        .expect("a runtime");
    let (handle, metrics) = (runtime.handle().clone(), runtime.metrics());
    (add(Body::Runtime(Box::new(runtime), metrics), now()), handle)
}

pub(super) fn end_runtime(id: ThreadId) {
    with(id, |thread| thread.is_ending = true);
    if coroutine::is_inside() {
        join(id);
    }
}

/// Blocking work mostly uses the disk, so it first waits for as long as a sync takes.
pub(super) fn spawn(work: Box<dyn FnOnce() + Send>) -> ThreadId {
    add(
        Body::Blocking(Coroutine::new(work), Handle::try_current().ok()),
        now() + machine::current().draw_sync_time(),
    )
}

pub(super) fn join(id: ThreadId) {
    while with(id, |_| ()).is_some() && !is_killing() {
        // A task cannot give way while it blocks, so it does the other thread's remaining work itself.
        if coroutine::is_inside() { coroutine::suspend(now() + JOIN_INTERVAL) } else { run(id) }
    }
}

/// Lets one thread make a step. If none can, returns the time when the first one can.
pub(super) fn step() -> Result<(), Duration> {
    let (now, mut first, mut ready, mut chosen) = (now(), Duration::MAX, 0, None);
    THREADS.with_borrow(|threads| {
        for thread in threads {
            let due = thread.due();
            first = first.min(due);
            ready += u64::from(due <= now);
            if due <= now && (ready == 1 || random::number(1..=ready) == 1) {
                chosen = Some(thread.id);
            }
        }
    });
    chosen.map(run).ok_or(first)
}

fn run(id: ThreadId) {
    let taken = with(id, |thread| Some((thread.machine, thread.is_ending, thread.body.take()?)));
    let (machine, is_ending, mut body) = taken.flatten().expect("no thread waits for itself");
    machine.enter(move || match if is_ending { None } else { body.step() } {
        Some(until) => drop(with(id, |thread| (thread.body, thread.waits_until) = (Some(body), until))),
        None => drop((remove(|thread| thread.id == id), body)),
    });
}

/// Stops a machine's process for some time, as SIGSTOP and SIGCONT do. Its kernel goes on.
pub fn pause(machine: Machine, time: Duration) {
    THREADS.with_borrow_mut(|threads| {
        for thread in threads.iter_mut().filter(|thread| thread.machine == machine) {
            thread.paused_until = now() + time;
        }
    });
    network::hold_events(machine, now() + time + DEAF_AFTER_PAUSE);
}

/// Stops only one runtime of a process for some time. `nth` counts them in the order of their start.
pub fn stall(machine: Machine, nth: usize, time: Duration) {
    THREADS.with_borrow_mut(|threads| {
        let mut runtimes = threads
            .iter_mut()
            .filter(|thread| thread.machine == machine && matches!(thread.body, Some(Body::Runtime(..))));
        if let Some(thread) = runtimes.nth(nth) {
            thread.paused_until = thread.paused_until.max(now() + time);
        }
    });
}

/// Whether a thread of this machine is paused or stalled.
pub fn is_held(machine: Machine) -> bool {
    THREADS.with_borrow(|threads| {
        threads.iter().any(|thread| thread.machine == machine && thread.paused_until > now())
    })
}

/// Ends a machine's process. No thread makes another step. Only `let_go` and destructors run, which close its sockets and files.
pub fn kill(machine: Machine, let_go: impl FnOnce()) {
    IS_KILLING.set(true);
    machine.enter(|| {
        let_go();
        while remove(|thread| thread.machine == machine).is_some() {}
    });
    IS_KILLING.set(false);
    network::hold_events(machine, now());
}

/// Whether the destructors of a killed process are running. A real process would write no log line any more.
pub(crate) fn is_killing() -> bool {
    IS_KILLING.get()
}

/// Lets the threads go on that wait for a slow disk, or sleep.
pub fn end_waits(machine: Machine) {
    THREADS.with_borrow_mut(|threads| {
        for thread in threads.iter_mut().filter(|thread| thread.machine == machine) {
            thread.waits_until = now();
        }
    });
}
