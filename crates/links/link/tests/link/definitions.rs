//! Tests of parsing and validating link definitions.

use quartet_link::TargetPlan;
use quartet_link::message_json::MessageJson;
use quartet_link::postgres::SslMode;
use serde_json::json;

use crate::{message, plan};

#[test]
fn error_for_an_invalid_definition_explains_it_and_omits_the_password() {
    for (to, more, words) in [
        ("db/plant", json!({}), "must begin with"),
        ("postgresql://app:sesame@db/plant", json!({}), "--password-secret"),
        ("postgresql://app:12/sesame@db/plant", json!({}), "--password-secret"),
        ("postgresql://app@db/plant?password=sesame", json!({}), "--password-secret"),
        ("postgresql://app@db/plant", json!({ "password_secret": "../sesame" }), "name of a secret"),
        ("postgresql://db/plant", json!({}), "needs a user"),
        ("postgresql://app@db/plant?sslmode=always", json!({}), "?sslmode=verify-full"),
        ("postgresql://app@db/plant", json!({ "columns": ["a:text); DROP=topic"] }), "the types are"),
        ("postgresql://app@db/plant", json!({ "columns": ["a=topic.0"] }), "is no field"),
        ("postgresql://app@db/plant", json!({ "columns": ["a=topic", "a=time"] }), "twice"),
        ("postgresql://app:12?sesame@db/plant", json!({}), "--password-secret"),
        ("postgresql://app@db/plant?sslmode=require&colour=red", json!({}), "unknown parameter \"colour\""),
        ("postgresql://app@db/plant?sslrootcert=ca.pem", json!({}), "--authority-secret"),
        ("postgresql://app@db/plant", json!({ "upsert": ["id"] }), "neither topic nor a --column"),
        ("postgresql://app@db/plant", json!({ "body": "." }), "has no body"),
        ("http://a", json!({ "where": ".a >" }), "is missing at its end"),
        ("http://a", json!({ "where": "$tpic" }), "no variable $tpic"),
        ("http://a", json!({ "where": "env" }), "no filter env"),
        ("http://a", json!({ "where": "[".repeat(100) }), "levels of brackets"),
        ("http://a/{topic}", json!({ "format": "lines" }), "need --format single"),
        ("http://a", json!({ "headers": ["Host=b"] }), "sets the header Host itself"),
        ("local://", json!({}), "needs --topic"),
        ("local://", json!({ "topic": "$SYS/{topic}" }), "belong to the cluster"),
        ("mqtt://a", json!({ "maximum_qos": 3 }), "0, 1 or 2"),
        ("kafka://a,b:x", json!({}), "no valid host"),
        ("kafka://a", json!({ "table": "t" }), "has no table"),
        ("kafka://a", json!({ "kafka_topic": "{topic.1}" }), "must begin with a letter"),
        ("kafka://a", json!({ "kafka_key": "{topic" }), "without a `}`"),
        ("mqtt://a", json!({ "authority_secret": "ca" }), "write mqtts://"),
        ("mqtt://a", json!({ "local_prefix": "b/" }), "must begin with its prefix"),
        ("mqtt://a", json!({ "filters": ["$share/g/a"] }), "cannot share"),
        ("http://a", json!({ "filters": [] }), "would carry nothing"),
        ("http://a", json!({ "batch": 0 }), "1 to 4096"),
    ] {
        let error = plan(to, more).expect_err(to).to_string();
        assert!(error.contains(words) && !error.contains("sesame"), "{to}: {error}");
    }
    let url = plan("mqtts://a%40b@[::1],hub:1", json!({})).expect("a link").url;
    assert_eq!((url.host_list().as_str(), url.user.as_deref()), ("[::1]:8883,hub:1", Some("a@b")));
}

#[test]
fn postgres_urls_of_hosting_services_are_accepted_with_the_right_sslmode() {
    for (rest, mode) in [
        ("owner@ep-1-pooler.eu.example/db?sslmode=require&channel_binding=require", SslMode::Require),
        ("owner@ep-1.example/db?options=endpoint%3Dep-1&connect_timeout=10", SslMode::Prefer),
        (
            "postgres.abc@pooler.example:6543/postgres?pgbouncer=true&supa=base-pooler.x&sslmode=allow",
            SslMode::Allow,
        ),
        ("app%40server@server.example/db?ssl=true", SslMode::Require),
        ("server.example/db?user=app@server&sslmode=verify-ca", SslMode::VerifyCa),
        ("app@db.example/db?sslrootcert=system", SslMode::VerifyFull),
    ] {
        let TargetPlan::Postgres(postgres) =
            plan(&format!("postgres://{rest}"), json!({})).expect(rest).target
        else {
            panic!("{rest}")
        };
        assert_eq!(postgres.connection.ssl_mode, mode, "{rest}");
    }
}

#[test]
fn definition_stores_only_the_options_that_are_given() {
    let given = json!({ "filters": ["a/#"], "batch": 5, "header_secrets": ["A=b"] });
    let definition = plan("http://a/in?q={\"a\":1}&r={x}", given).expect("a link").definition;
    assert_eq!(definition.fields().len(), 4);
}

#[test]
fn parameter_of_a_new_url_works_or_is_refused_and_a_stored_one_stops_no_link() {
    for (query, works) in [
        (
            "keepalives=1&keepalives_idle=2&keepalives_interval=0&keepalives_count=3&tcp_user_timeout=900",
            true,
        ),
        ("pgbouncer=true&connection_limit=1&target_session_attrs=read-write&client_encoding=UTF8", true),
        ("keepalives_idle=soon", false),
        ("keepalives_count=1000", false),
        ("target_session_attrs=standby", false),
        ("sslnegotiation=direct", false),
        ("socket_timeout=5", false),
    ] {
        let plan = plan(&format!("postgresql://app@db/plant?{query}"), json!({})).expect(query);
        assert_eq!(plan.check_new().is_ok(), works, "{query}");
    }
}

#[test]
fn span_beyond_all_limits_is_refused() {
    for option in ["linger", "patience"] {
        let given = json!({ "filters": ["a/#"], option: "18446744073709551615s 1000000000ns" });
        assert!(plan("http://a/in", given).is_err_and(|error| error.to_string().contains(option)));
    }
}

#[test]
fn message_round_trips_through_json() {
    let properties = json!({
        "content_type": "a", "payload_is_utf8": false, "message_expiry": 5, "response_topic": "r",
        "correlation_data_base64": "AA==", "user": [["k", "2"], ["k", "1"]],
    });
    let whole =
        json!({ "topic": "t", "payload_base64": "/w==", "qos": 1, "retain": true, "properties": properties });
    assert_eq!(json!(MessageJson::from(&message(whole.clone()))), whole);
}
