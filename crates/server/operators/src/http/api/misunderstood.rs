//! Rejects a modifying request unless all its parameters are understood. A misspelt `dry_run` must not cause a real change.

use quartet_admin::routing::Parameters;
use tonic::Status;

use quartet_configuration::nearest::nearest;

/// Fails on an unknown parameter, a parameter with two values, or an unexpected body. `parameters.body` is filled in here only for
/// operations that take no body.
pub(super) fn check(parameters: &Parameters) -> Result<(), Status> {
    let known = Vec::from_iter(parameters.known());
    let fault = if let Some(name) = parameters.unknown() {
        let hint = match nearest(name, parameters.known()) {
            Some(meant) => format!("did you mean {meant}?"),
            None if known.is_empty() => "it has none".to_owned(),
            None => format!("it has {}", known.join(", ")),
        };
        format!("this route has no parameter {name:?}; {hint}")
    } else if let Some(name) = parameters.contradicted() {
        format!("{name} has two values; give one")
    } else if !matches!(parameters.body.trim(), "" | "{}" | "null") {
        "this route takes no body; put its parameters into the query".to_owned()
    } else {
        return Ok(());
    };
    Err(Status::invalid_argument(format!("nothing is changed: {fault}")))
}
