//! Tests of SCRAM, based on the example exchange in RFC 7677.

use std::fs;
use std::net::Ipv4Addr;

use super::*;
use quartet_metrics::authentication::AuthenticationMetrics;

const FIRST: &str = "n,,n=user,r=rOprNGfwEbeRWgbNEkqO";
const NONCE: &str = "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
const CHALLENGE: &str =
    "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096";
const LAST: &str = "c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,\
                    p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=";
const SIGNATURE: &str = "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=";

/// Loads a password file with the user, password and salt of the RFC 7677 example.
fn scram() -> (Arc<ScramFile>, Arc<Guard>) {
    let salt = STANDARD.decode("W22ZaJ0SNY7soEsUEjb6gQ==").expect("base64");
    let keys = ScramKeys::of_password("pencil", &salt);
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("passwords");
    fs::write(&path, format!("user:{keys}\n")).expect("written");
    (
        Arc::new(ScramFile::load(&path).expect("a good file")),
        Arc::new(Guard::new(None, AuthenticationMetrics::default())),
    )
}

fn peer() -> ClientPeer {
    ClientPeer { address: (Ipv4Addr::LOCALHOST, 1).into(), certificate: None }
}

/// Starts an exchange that uses the server nonce of the RFC 7677 example.
fn begin((file, guard): &(Arc<ScramFile>, Arc<Guard>), peer: ClientPeer) -> ScramExchange {
    ScramExchange {
        nonce: NONCE.to_owned(),
        ..ScramExchange::new(Some(Arc::clone(file)), None, Arc::clone(guard), peer)
    }
}

async fn say(proving: &mut ScramExchange, text: &str) -> Result<(bool, String), u8> {
    let said = |data: Option<Bytes>| String::from_utf8(data.unwrap_or_default().to_vec()).expect("text");
    match proving.step(Some(Bytes::copy_from_slice(text.as_bytes()))).await {
        AuthenticationResult::Continue { data } => Ok((false, said(data))),
        AuthenticationResult::Success { identity, data } => {
            assert_eq!(identity.principal.0.as_str(), "user");
            Ok((true, said(data)))
        }
        AuthenticationResult::Failure(reason) => Err(reason.value()),
    }
}

#[tokio::test]
async fn rfc_7677_example_succeeds_and_cannot_be_replayed() {
    let scram = scram();
    let mut proving = begin(&scram, peer());
    assert_eq!(say(&mut proving, FIRST).await, Ok((false, CHALLENGE.to_owned())));
    assert_eq!(say(&mut proving, LAST).await, Ok((true, SIGNATURE.to_owned())));
    // The proof is valid only once: each client gets its own nonce.
    let mut again = ScramExchange::new(Some(Arc::clone(&scram.0)), None, Arc::clone(&scram.1), peer());
    again.step(Some(FIRST.into())).await;
    assert_eq!(again.step(Some(LAST.into())).await, AuthenticationResult::Failure(ReasonCode::NotAuthorized));
}

#[tokio::test]
async fn wrong_proof_nonce_header_or_certificate_name_is_rejected() {
    let scram = scram();
    for (last, code) in [
        (LAST.replace("p=dH", "p=dI"), 0x86),
        (LAST.replace("p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=", "p="), 0x86),
        (LAST.replace("$k0", "$k1"), 0x87),
        (LAST.replace("biws", "eSws"), 0x87),
        ("c=biws".to_owned(), 0x87),
    ] {
        let mut proving = begin(&scram, peer());
        assert!(say(&mut proving, FIRST).await.is_ok());
        assert_eq!(say(&mut proving, &last).await, Err(code), "{last}");
    }
    assert_eq!(say(&mut begin(&scram, peer()), LAST).await, Err(0x87));
    let mut proving = begin(
        &scram,
        ClientPeer { certificate: Some(Utf8String::try_from("other").expect("text")), ..peer() },
    );
    assert!(say(&mut proving, FIRST).await.is_ok());
    assert_eq!(say(&mut proving, LAST).await, Err(0x86), "its certificate names somebody else");
}

/// Unknown users receive a challenge like all others, always with the same salt.
#[tokio::test]
async fn unknown_user_gets_a_stable_plausible_challenge_and_is_then_rejected() {
    let scram = scram();
    let first = FIRST.replace("n=user", "n=nobody");
    let (_, challenge) = say(&mut begin(&scram, peer()), &first).await.expect("a challenge");
    let mut proving = begin(&scram, peer());
    assert_eq!(say(&mut proving, &first).await, Ok((false, challenge.clone())));
    assert_eq!(challenge.len(), CHALLENGE.len());
    assert_eq!(say(&mut proving, LAST).await, Err(0x86));
}

/// Wrong SCRAM proofs are throttled like wrong passwords.
#[tokio::test]
async fn scram_login_is_throttled_after_repeated_failures() {
    let scram = scram();
    let mut opened_earlier = begin(&scram, peer());
    assert!(say(&mut opened_earlier, FIRST).await.is_ok());
    for _ in 0..10 {
        scram.1.note_failure(peer().address.ip(), "user");
    }
    assert_eq!(say(&mut begin(&scram, peer()), FIRST).await, Err(0x9f));
    assert_eq!(say(&mut opened_earlier, LAST).await, Err(0x9f));
}

#[test]
fn scram_keys_round_trip_through_text_and_malformed_keys_are_rejected() {
    let keys = ScramKeys::make(b"pencil");
    let text = keys.to_string();
    let read = PasswordHash::read(&text).expect("keys");
    assert!(read.verify(b"pencil") && !read.verify(b"pencils"));
    for wrong in ["SCRAM-SHA-256$", "SCRAM-SHA-256$0:AAAA$AAAA:AAAA", &text[..text.len() - 4]] {
        assert!(PasswordHash::read(wrong).is_err(), "{wrong}");
    }
}
