//! Which handler answers which path.

use std::sync::{Arc, LazyLock};

use axum::extract::{Request, State};
use axum::handler::Handler;
use axum::routing::{MethodFilter, MethodRouter, any, on};
use axum::{Extension, Router};
use hyper::{HeaderMap, StatusCode, Uri};

use super::answer::Answer;
use super::api::HttpPeer;
use super::{Sources, console, exposition, named_series};
use crate::admin::TABLE;

/// The API's OpenAPI description, as JSON.
static OPENAPI: LazyLock<String> = LazyLock::new(|| format!("{:#}\n", TABLE.openapi()));

pub(super) fn router(sources: Arc<Sources>) -> Router {
    Router::new()
        .route("/livez", read_only(livez))
        .route("/startupz", read_only(startupz))
        .route("/readyz", read_only(readyz))
        .route("/metrics", read_only(metrics))
        .route("/openapi.json", read_only(|| async { Answer::description(&OPENAPI) }))
        .route("/api/", any(api))
        .route("/api/{*operation}", any(api))
        .fallback(console_file)
        .with_state(sources)
}

/// Routes GET and OPTIONS to `handler`, and rejects modifying methods. HAProxy's health checks send OPTIONS by default.
fn read_only<T: 'static>(handler: impl Handler<T, Arc<Sources>>) -> MethodRouter<Arc<Sources>> {
    on(MethodFilter::GET.or(MethodFilter::OPTIONS), handler)
        .fallback(|uri: Uri| async move { Answer::only_reads(uri.path()) })
}

fn has_flag(uri: &Uri, flag: &str) -> bool {
    uri.query().is_some_and(|query| query.split('&').any(|word| word == flag))
}

async fn livez(State(sources): State<Arc<Sources>>, uri: Uri) -> Answer {
    Answer::probe(&sources.probes.live().await, has_flag(&uri, "verbose"))
}

async fn startupz(State(sources): State<Arc<Sources>>, uri: Uri) -> Answer {
    Answer::probe(&sources.probes.started(), has_flag(&uri, "verbose"))
}

async fn readyz(State(sources): State<Arc<Sources>>, uri: Uri) -> Answer {
    let checks = sources.probes.ready();
    let fails_with_404 = has_flag(&uri, "full=404") && sources.probes.keeps_its_clients(&checks);
    Answer::readiness(&checks, has_flag(&uri, "verbose"), fails_with_404)
}

async fn metrics(
    State(sources): State<Arc<Sources>>,
    Extension(peer): Extension<HttpPeer>,
    headers: HeaderMap,
) -> Answer {
    let Some(node) = sources.node.get() else { return Answer::not_yet() };
    let has_tenants = || node.replica.read(|broker| !broker.registry().tenants().is_empty());
    let may_see_names = named_series::may_see_names(sources.api.get(), peer, &headers).await;
    // The first tenant may come, and the last one go, while the text is made.
    let had_tenants = has_tenants();
    let mut text = node.metrics_text(&node.replica.status());
    if !may_see_names && (had_tenants || has_tenants()) {
        text = named_series::without_names(&text);
    }
    exposition::answer(&headers, text)
}

async fn api(
    State(sources): State<Arc<Sources>>,
    Extension(peer): Extension<HttpPeer>,
    request: Request,
) -> Answer {
    match sources.api() {
        Some(api) => api.answer(peer, request).await,
        None if sources.node.get().is_none() => {
            Answer::error(StatusCode::SERVICE_UNAVAILABLE, "the state is being read from the disk")
        }
        None => Answer::error(
            StatusCode::NOT_FOUND,
            "there is no API here: the cluster has no token (quartet token add), and http.api.tokens is not set",
        ),
    }
}

async fn console_file(State(sources): State<Arc<Sources>>, request: Request) -> Answer {
    sources
        .api()
        .and_then(|_| console::answer(&request))
        .unwrap_or_else(|| Answer::unknown(request.uri().path()))
}
