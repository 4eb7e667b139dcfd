//! A test case: its name, its versions, and its function.

use std::future::Future;
use std::pin::Pin;

use anyhow::Result;
use quartet_tests::Version;

use crate::stage::Stage;

/// The function of a case, run on its own stage. It stays on one thread, which saves the compiler hundreds of proofs of `Send`.
pub(crate) type Play = fn(Stage) -> Pin<Box<dyn Future<Output = Result<()>>>>;

/// A test case for one behaviour.
#[derive(Clone, Copy)]
pub(crate) struct Case {
    /// The name of its function.
    pub(crate) name: &'static str,
    /// The case runs once for each version.
    pub(crate) versions: &'static [Version],
    pub(crate) play: Play,
}

/// MQTT 3.1 alone.
pub(crate) const V31: &[Version] = &[Version::V31];
/// MQTT 5.0 alone.
pub(crate) const V5: &[Version] = &[Version::V5];
/// MQTT 3.1.1 alone.
pub(crate) const V311: &[Version] = &[Version::V311];
/// 3.1 and 3.1.1.
pub(crate) const BEFORE_V5: &[Version] = &[Version::V31, Version::V311];
/// 3.1.1 and 5.0.
pub(crate) const BOTH: &[Version] = &[Version::V311, Version::V5];
/// All three.
pub(crate) const ALL: &[Version] = &[Version::V31, Version::V311, Version::V5];

/// The list of a section: `cases![BOTH: first, second; V5: third]`.
macro_rules! cases {
    ($($versions:ident: $($name:ident),+ $(,)?);+ $(;)?) => {
        &[$($($crate::case::Case {
            name: stringify!($name),
            versions: $crate::case::$versions,
            play: |stage| Box::pin($name(stage)),
        }),+),+]
    };
}

pub(crate) use cases;
