//! Regular expressions that describe the string fields of requests in the OpenAPI document.
//!
//! Nodes do not use these patterns: they validate each value themselves, with specific error messages. A pattern must match everything that
//! a node accepts, because generated clients reject values that do not match.

macro_rules! span {
    () => {
        r"\s*[0-9_]+\s*(ms|milliseconds?|s|sec|seconds?|m|min|minutes?|h|hours?|d|days?)\s*"
    };
}

macro_rules! size {
    () => {
        r"\s*[0-9_]+\s*(([KMGTkmgt][Ii]?)?[Bb])?\s*"
    };
}

/// Pattern for the name of a stream or a work queue, with an optional `TENANT:` prefix.
pub(crate) const COLLECTOR: &str = "^([A-Za-z0-9][A-Za-z0-9_.-]*:)?[A-Za-z0-9][A-Za-z0-9_.-]*$";
/// Pattern for the name of a link.
pub(crate) const NAME: &str = "^[A-Za-z0-9][A-Za-z0-9_.-]*$";
pub(crate) const TOPIC: &str = "^[^+#]+$";
pub(crate) const TOPIC_OR_NONE: &str = "^[^+#]*$";
pub(crate) const FILTER: &str = r"^(([^/+#]*|\+)/)*([^/+#]*|\+|#)$";
pub(crate) const PREFIX: &str = r"^([\s\S]*/)?$";
pub(crate) const NUMBER_OR_NONE: &str = r"^(\+?[0-9]+)?$";
pub(crate) const NUMBER_OR_DEFAULT: &str = r"^(\+?[0-9]+|default)$";
pub(crate) const COUNT: &str = r"^(\+?[0-9]+|unlimited)$";
pub(crate) const SIZE: &str = concat!("^(", size!(), "|unlimited)$");
pub(crate) const SPAN: &str = concat!("^", span!(), "$");
pub(crate) const SPAN_OR_NEVER: &str = concat!("^(", span!(), "|never)$");
pub(crate) const SPAN_OR_FOREVER: &str = concat!("^(", span!(), "|forever)$");
/// Pattern for an expiry: a date, a timestamp, a duration from now, or `never`.
pub(crate) const END: &str =
    concat!("^(", span!(), "|never|[0-9]{4}-[0-9]{2}-[0-9]{2}.*|[+-][0-9]{6}.*|[0-9]{8}.*-.*)$");
/// Pattern for a queue's limit on messages: a number, `unlimited` or `default`.
pub(crate) const LIMIT_COUNT: &str = r"^\s*(\+?[0-9_]+|unlimited|default)\s*$";
pub(crate) const LIMIT_SIZE: &str = concat!(r"^\s*(", size!(), r"|unlimited|default)\s*$");
pub(crate) const LIMIT_AGE: &str = concat!(r"^\s*(", span!(), r"|never|unlimited|default)\s*$");
pub(crate) const WHEN_FULL: &str = r"^\s*(keep|drop|drop-newest|drop-oldest|default)\s*$";
pub(crate) const JOB: &str = r"^((job|waiting|failed|doubt)-\+?[0-9]+)?$";
pub(crate) const JOB_KEY: &str = r"^(none|all|publisher|topic(\.\+?[0-9]+)?)$";
