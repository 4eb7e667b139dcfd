//! Which definitions send a secret to another machine without TLS.

use quartet_broker::LogIndex;
use serde_json::{Value, json};

use crate::{Outcome, plan};

fn password() -> Value {
    json!({ "password_secret": "word" })
}

#[test]
fn every_kind_of_link_names_what_it_exposes() -> Outcome {
    for (url, options, what) in [
        ("http://far", password(), "the secret word to far:80"),
        ("http://far", json!({ "header_secrets": ["X=word"] }), "the secret word to far:80"),
        ("http://far", json!({ "url_secret": "word" }), "the secret word to far:80"),
        (
            "http://far",
            json!({ "headers": ["Authorization=Basic abc"] }),
            "the header Authorization to far:80",
        ),
        ("http://far/?api_key=abc", json!({}), "the parameter api_key to far:80"),
        ("mqtt://u@localhost,far", password(), "the secret word to far:1883 without"),
        ("ws://u@far", password(), "wss://"),
        ("kafka://u@far", password(), "kafkas://"),
        ("postgresql://u@far/d?sslmode=disable", password(), "verify-full"),
        ("postgresql://u@far/d?sslmode=prefer", password(), "verify-full"),
    ] {
        let said = plan(url, options)?.new_exposure(None).unwrap_or_default();
        assert!(said.contains(what) && !said.contains("abc"), "{url}: {said}");
    }
    Ok(())
}

#[test]
fn tls_loopback_and_links_without_secrets_expose_nothing() -> Outcome {
    let guarded = ["postgresql://u@far/d", "postgresql://u@far/d?sslmode=require"];
    let with_tls = ["https://far", "mqtts://u@far", "wss://u@far", "kafkas://u@far"];
    let local = ["http://localhost", "mqtt://u@127.0.0.2", "kafka://u@[::1]"];
    for url in guarded.into_iter().chain(with_tls).chain(local) {
        assert_eq!(plan(url, password())?.new_exposure(None), None, "{url}");
    }
    assert_eq!(plan("http://far/?db=a", json!({ "headers": ["X-Key={topic}"] }))?.new_exposure(None), None);
    Ok(())
}

#[test]
fn only_another_host_or_another_secret_is_a_new_exposure() -> Outcome {
    let before = plan("mqtt://u@far", password())?;
    let is_new = |url, options| plan(url, options).map(|after| after.new_exposure(Some(&before)).is_some());
    assert!(!is_new("mqtt://u@far", json!({ "password_secret": "word", "where": ".a" }))?);
    assert!(is_new("mqtt://u@farther", password())?);
    assert!(is_new("mqtt://u@far", json!({ "password_secret": "other" }))?);
    Ok(())
}

#[test]
fn link_to_postgresql_from_before_0_9_still_gives_its_password() -> Outcome {
    let mut old = plan("postgresql://u@far/d", password())?;
    old.added_as("test", LogIndex(1), 8);
    assert!(old.new_exposure(None).is_some() && old.new_exposure(Some(&old)).is_none());
    Ok(())
}
