//! A test case: its name, its versions, and its function.

use std::future::Future;
use std::pin::Pin;

use anyhow::Result;
use quartet_tests::Version;

use crate::stage::Stage;

/// The async function of a test case, which gets its own `Stage` (its access to the cluster). The future is not `Send`, which saves the
/// compiler hundreds of proofs.
pub(crate) type Play = fn(Stage) -> Pin<Box<dyn Future<Output = Result<()>>>>;

/// A test case for one behaviour.
#[derive(Clone, Copy)]
pub(crate) struct Case {
    /// The name of the case's function, which becomes part of the test name.
    pub(crate) name: &'static str,
    /// The case runs once for each version.
    pub(crate) versions: &'static [Version],
    pub(crate) play: Play,
}

/// For cases that run only with MQTT 3.1.
pub(crate) const V31: &[Version] = &[Version::V31];
/// For cases that run only with MQTT 5.0.
pub(crate) const V5: &[Version] = &[Version::V5];
/// For cases that run only with MQTT 3.1.1.
pub(crate) const V311: &[Version] = &[Version::V311];
/// For cases that run with MQTT 3.1 and 3.1.1.
pub(crate) const BEFORE_V5: &[Version] = &[Version::V31, Version::V311];
/// For cases that run with MQTT 3.1.1 and 5.0.
pub(crate) const BOTH: &[Version] = &[Version::V311, Version::V5];
/// For cases that run with all three MQTT versions.
pub(crate) const ALL: &[Version] = &[Version::V31, Version::V311, Version::V5];

/// Builds a module's list of test cases from function names, grouped by MQTT versions: `cases![BOTH: first, second; V5: third]`.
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
