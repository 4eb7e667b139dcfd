//! Client Identifiers: accepted ones, assigned ones, and comparison byte by byte.

use anyhow::{Result, ensure};
use quartet_tests::{Connect, frame, size, unique};

use crate::case::{Case, cases};
use crate::stage::Stage;

pub(crate) const CASES: &[Case] = cases![
    ALL: one_to_twenty_three_characters_are_accepted, unusual_identifiers_are_accepted,
        identifiers_are_compared_byte_by_byte;
    V5: a_client_without_an_identifier_is_assigned_one, assigned_identifiers_are_unique, other_clients_are_assigned_no_identifier;
];

/// The property id of Assigned Client Identifier.
const ASSIGNED: u8 = 0x12;

/// 1 to 23 characters of 0-9, a-z and A-Z are accepted, and every connection finds the session of its identifier `[MQTT-3.1.3-5]`
/// `[MQTT3-3.1.3-5]` `[MQTT-3.1.3-2]` `[MQTT-3.1.3-3]` `[MQTT3-3.1.3-2]` `[MQTT3-3.1.3-3]`.
async fn one_to_twenty_three_characters_are_accepted(stage: Stage) -> Result<()> {
    let random = |length: usize| -> String {
        let letters: Vec<char> = ('0'..='9').chain('a'..='z').chain('A'..='Z').collect();
        (0..length).map(|_| letters[usize::from(rand::random::<u8>()) % letters.len()]).collect()
    };
    let longest = Connect { client_id: random(23), ..stage.kept("") };
    let mut client = stage.connect(&longest).await?;
    stage.step([&mut client]).await?;
    client.send(&frame::disconnect()).await?;
    client.closed().await?;
    ensure!(!stage.connect(&longest).await?.lacks_session(), "the session of `{}`", longest.client_id);
    for length in [10, 22, 23] {
        stage.connect(&Connect { client_id: random(length), ..stage.clean("") }).await?.ping().await?;
    }
    // Concurrent cases may use the same one-letter identifier and take the session over, so only the connect is checked.
    let letter = char::from(b'a' + stage.version().level()).to_string();
    drop(stage.connect(&Connect { client_id: letter, ..stage.clean("") }).await?);
    Ok(())
}

/// The standard lets a broker reject client ids that are longer than 23 bytes or not alphanumeric. This broker accepts them, and their
/// sessions can be resumed `[MQTT-3.1.3-2]` `[MQTT3-3.1.3-2]`.
async fn unusual_identifiers_are_accepted(stage: Stage) -> Result<()> {
    if !stage.is_ours() {
        return Ok(());
    }
    let stem = unique("unusual");
    let names = [
        format!("{stem}-0123456789"),
        format!("{stem}/+/#/$SYS"),
        format!(" {stem} "),
        format!("{stem}-\u{e9}\u{1f600}\u{feff}"),
        format!("{stem}{}", "x".repeat(stage.longest_client_id() - stem.len())),
    ];
    if stage.longest_client_id() < 65_535 {
        let too_long = Connect { client_id: "x".repeat(stage.longest_client_id() + 1), ..stage.kept("") };
        let mut client = stage.open("too-long").await?;
        client.send(&too_long.bytes()).await?;
        let code = client.closed().await?;
        ensure!(code == Some(if stage.is_v5() { 0x85 } else { 2 }), "one byte too many: {code:02x?}");
    }
    let kept = names.map(|client_id| Connect { client_id, ..stage.kept("") });
    for connect in &kept {
        let mut client = stage.connect(connect).await?;
        ensure!(!client.session_present(), "it has a session already");
        client.send(&frame::disconnect()).await?;
        client.closed().await?;
    }
    stage.step([]).await?;
    for connect in &kept {
        let client = stage.connect(connect).await?;
        ensure!(!client.lacks_session(), "the session of `{:.60}` is gone", connect.client_id);
    }
    Ok(())
}

/// Identifiers that differ in case, in a space, or in Unicode composition belong to different clients: none takes over another's session
/// `[MQTT-3.1.3-2]` `[MQTT3-3.1.3-2]`.
async fn identifiers_are_compared_byte_by_byte(stage: Stage) -> Result<()> {
    let stem = unique("bytes");
    let names = [
        stem.clone(),
        stem.to_uppercase(),
        format!("{stem} "),
        format!("{stem}\u{e9}"),
        format!("{stem}e\u{301}"),
    ];
    let mut clients = Vec::new();
    for client_id in names {
        clients.push(stage.connect(&Connect { client_id, ..stage.kept("") }).await?);
    }
    stage.step([]).await?;
    for client in &mut clients {
        stage.step([client]).await?;
    }
    for client in &mut clients {
        client.ping().await?;
    }
    Ok(())
}

/// 5.0 accepts a client without an identifier, with Clean Start and without, and assigns one, which finds the session again
/// `[MQTT-3.1.3-6]` `[MQTT-3.1.3-7]` `[MQTT-3.2.2-16]`.
async fn a_client_without_an_identifier_is_assigned_one(stage: Stage) -> Result<()> {
    for clean in [true, false] {
        for expiry in [0, 60] {
            let connect =
                Connect { client_id: String::new(), clean, session_expiry: Some(expiry), ..stage.kept("") };
            let client = stage.connect(&connect).await?;
            ensure!(!client.session_present(), "a new client has a session");
            let name = client.connack().and_then(|connack| connack.text(ASSIGNED));
            let Some(client_id) = name.filter(|name| !name.is_empty()) else {
                return Err(client.fault("no Assigned Client Identifier".to_owned()));
            };
            drop(client);
            stage.step([]).await?;
            let again = Connect { client_id, clean: false, ..connect };
            let client = stage.connect(&again).await?;
            // With an expiry of 0 nothing can be asserted: if the old connection has not ended yet, the new one still takes over its
            // session.
            let found = expiry == 60;
            ensure!(!found || client.session_present(), "the session of `{}` is gone", again.client_id);
            let given = client.connack().and_then(|connack| connack.text(ASSIGNED));
            ensure!(given.is_none(), "`{given:?}` was given to a client that has a name");
        }
    }
    Ok(())
}

/// No identifier is assigned twice, on any node `[MQTT-3.1.3-6]` `[MQTT-3.2.2-16]`.
async fn assigned_identifiers_are_unique(stage: Stage) -> Result<()> {
    let connect = Connect { client_id: String::new(), ..stage.clean("") };
    let count = usize::try_from(size(60, 10_000))?;
    let mut names = Vec::new();
    let mut open = Vec::new();
    for turn in 0..count {
        if turn == count / 2 {
            open.clear();
            stage.step([]).await?;
        }
        let client = stage.connect(&connect).await?;
        names.extend(client.connack().and_then(|connack| connack.text(ASSIGNED)));
        open.push(client);
        if open.len() > 20 {
            open.remove(0);
        }
    }
    names.sort();
    names.dedup();
    ensure!(names.len() == count, "{} names for {count} clients", names.len());
    Ok(())
}

/// A client with an identifier is not assigned another `[MQTT-3.2.2-16]`.
async fn other_clients_are_assigned_no_identifier(stage: Stage) -> Result<()> {
    let mut client = stage.connect(&stage.kept("named")).await?;
    stage.step([&mut client]).await?;
    let given = client.connack().and_then(|connack| connack.text(ASSIGNED));
    ensure!(given.is_none(), "`{given:?}` was given");
    Ok(())
}
