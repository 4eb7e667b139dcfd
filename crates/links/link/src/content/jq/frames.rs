//! Bounds the memory of the interpreter itself. A recursion or a `reduce` keeps a *frame* on the heap for each round that has further
//! results. So each round binds a variable that counts for as long as it lives.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use jaq_core::box_iter::{BoxIter, box_once};
use jaq_core::native::{Fun, v};
use jaq_core::{Bind, Native, ValX};
use jaq_json::Val;

use super::metering::{Meter, Metered};

/// What a frame takes: so much, and so much for each byte of the program, all of which may be pending in it.
const FRAME: (usize, usize) = (1024, 32);
/// A recursion that passes filters makes a chain of them, and dropping that is recursive. This weight keeps it below a thousand links.
const FRAME_WITH_FILTERS: usize = 64 << 10;

/// The frames of one evaluation.
pub(super) struct Frames {
    each: usize,
    /// Shared only because jaq wants its values to be `Send`.
    live_bytes: Arc<AtomicUsize>,
}

struct Frame {
    bytes: usize,
    live_bytes: Arc<AtomicUsize>,
}

impl Frames {
    pub(super) fn new(program: &str) -> Self {
        Self { each: FRAME.0 + FRAME.1 * program.len(), live_bytes: Arc::default() }
    }

    pub(super) fn bytes(&self) -> usize {
        self.live_bytes.load(Ordering::Relaxed)
    }
}

impl AsRef<[u8]> for Frame {
    fn as_ref(&self) -> &[u8] {
        &[]
    }
}

impl Drop for Frame {
    fn drop(&mut self) {
        self.live_bytes.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

/// `!frame` and `!frame_with_filters` give the value to bind. `!ahead(f)` runs `f`, and drops it as soon as it has given its last result.
pub(super) fn functions() -> [Fun<Metered>; 3] {
    let native = Native::<Metered>::new;
    let ahead = native(|(mut context, input)| {
        let (filter, scope) = context.pop_fun();
        look_ahead(filter.run((scope, input)))
    })
    .with_paths(|(mut context, input)| {
        let (filter, scope) = context.pop_fun();
        look_ahead(filter.paths((scope, input)))
    });
    [
        ("!frame", v(0), native(|(context, _)| box_once(begin(context.data(), 0)))),
        (
            "!frame_with_filters",
            v(0),
            native(|(context, _)| box_once(begin(context.data(), FRAME_WITH_FILTERS))),
        ),
        ("!ahead", [Bind::Fun(())].into(), ahead),
    ]
}

fn begin<'e>(meter: &Meter<'_>, least: usize) -> ValX<'e, Val> {
    let Frames { each, live_bytes } = &meter.frames;
    let bytes = least.max(*each);
    meter.ask_for(bytes)?;
    live_bytes.fetch_add(bytes, Ordering::Relaxed);
    Ok(Val::byte_str(Bytes::from_owner(Frame { bytes, live_bytes: Arc::clone(live_bytes) })))
}

/// jaq keeps a round of `reduce`, with its value, unless it knows that there is no second result.
fn look_ahead<'a, T: 'a>(mut results: BoxIter<'a, T>) -> BoxIter<'a, T> {
    let Some(first) = results.next() else { return Box::new(std::iter::empty()) };
    match results.next() {
        None => box_once(first),
        Some(second) => Box::new([first, second].into_iter().chain(results)),
    }
}
