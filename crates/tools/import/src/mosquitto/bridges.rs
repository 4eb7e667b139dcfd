//! Translates Mosquitto's bridges into Quartet's links: their names, target brokers and secrets.

use std::collections::BTreeSet;

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use quartet_broker::MAX_LINKS;
use quartet_link::{LinkDefinition, LinkPlan};
use quartet_packet::Topic;

use super::certificates::{self, CertificateHolder};
use super::lines::{Line, Section};
use super::{Import, bridge_topics, defaults, leave_out};
use crate::Outcome;
use crate::installation::LINK_SECRETS;

/// The maximum number of characters of a bridge's name that are used in a link's name. This leaves space for suffixes: a number, and the
/// kind of a secret, such as `-password`.
const LONGEST_NAME: usize = 30;

/// The usual paths of the system's CA certificates, which a link trusts by default.
const SYSTEM_AUTHORITIES: [&str; 3] =
    ["/etc/ssl/certs", "/etc/ssl/certs/", "/etc/ssl/certs/ca-certificates.crt"];

/// A Mosquitto bridge, and the Quartet links that replace it.
#[derive(Debug)]
pub(super) struct Bridge<'a> {
    pub(super) connection: &'a Line,
    pub(super) remote_client_id: Option<&'a Line>,
    pub(super) local_client_id: Option<&'a Line>,
    /// The name and definition of each link, still without a client id. The first link continues the bridge's session at the remote broker.
    pub(super) links: Vec<(String, LinkDefinition)>,
}

pub(super) fn translate<'a>(
    sections: &[Section<'a>],
    import: &mut Import<'_>,
) -> Result<Vec<Bridge<'a>>, String> {
    let (mut bridges, mut names) = (Vec::new(), BTreeSet::new());
    for section in sections {
        let Some(connection) = section.get("connection") else { continue };
        if let Some(line) = section.any(&["bridge_psk", "bridge_identity"]) {
            leave_out(section, line, "there is no TLS with pre-shared keys");
            continue;
        }
        let address = section.any(&["address", "addresses"]);
        let address = address.ok_or_else(|| connection.fault("the bridge has no address"))?;
        let name = free_name(connection.word(), &mut names);
        let target = target(section, address)?;
        let probe = LinkDefinition { filters: vec!["#".to_owned()], ..target.clone() };
        if let Err(why) = LinkPlan::new(&name, probe) {
            leave_out(section, address, &why.to_string());
            continue;
        }
        let definitions = bridge_topics::definitions(section, &name, &target)?;
        let mut links = Vec::new();
        for definition in definitions {
            let name = if links.is_empty() { name.clone() } else { free_name(&name, &mut names) };
            links.push((name, definition));
        }
        if links.is_empty() {
            connection.say(Outcome::Missing, "the bridge is left out: no topic could be carried over");
            continue;
        }
        if names.len() > MAX_LINKS {
            leave_out(section, connection, &format!("a cluster has at most {MAX_LINKS} links"));
            continue;
        }
        add_secrets(section, &name, &mut links, import)?;
        add_state_topic(section, &mut links[0].1)?;
        if section.any(&["notifications", "notification_topic"]).is_none() {
            import.notes.add(
                defaults::PLACE,
                format!("notifications true, for {name}"),
                Outcome::Differs,
                defaults::NOTIFICATIONS,
            );
        }
        let (remote_client_id, local_client_id) =
            (section.any(&["remote_clientid", "clientid"]), section.get("local_clientid"));
        bridges.push(Bridge { connection, remote_client_id, local_client_id, links });
    }
    Ok(bridges)
}

/// Derives a valid, unused link name from `wanted`, and adds it to `taken`.
fn free_name(wanted: &str, taken: &mut BTreeSet<String>) -> String {
    let words = wanted.split(|letter: char| !letter.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
    let mut stem = words.collect::<Vec<_>>().join("-");
    stem.truncate(LONGEST_NAME);
    let stem = if stem.is_empty() { "bridge".to_owned() } else { stem };
    let mut names = (1..).map(|nth| if nth == 1 { stem.clone() } else { format!("{stem}-{nth}") });
    names.find(|name| taken.insert(name.clone())).unwrap_or_default()
}

/// Builds the part of a link definition that describes the remote broker. Topics and secrets are added later.
fn target(section: &Section<'_>, address: &Line) -> Result<LinkDefinition, String> {
    let user = section.any(&["remote_username", "username"]);
    let login = user.map_or_else(String::new, |line| {
        line.say(Outcome::Same, "the user in the link's URL");
        format!("{}@", utf8_percent_encode(&line.value, NON_ALPHANUMERIC))
    });
    let hosts: Vec<String> =
        address.value.split_whitespace().take_while(|word| !word.starts_with('#')).map(host).collect();
    let version = version(section, address)?;
    let scheme = if is_tls(section)? { "mqtts" } else { "mqtt" };
    let retain = section.get("bridge_outgoing_retain");
    let no_retain = retain.map(Line::is_true).transpose()? == Some(false);
    retain
        .into_iter()
        .for_each(|line| line.say(Outcome::Same, if no_retain { "--no-retain" } else { "the default" }));
    let alpn = section.get("bridge_alpn");
    alpn.into_iter().for_each(|line| {
        line.say(Outcome::Same, if scheme == "mqtts" { "--alpn" } else { "not needed without TLS" })
    });
    Ok(LinkDefinition {
        to: format!("{scheme}://{login}{}{version}", hosts.join(",")),
        no_retain,
        alpn: alpn.filter(|_| scheme == "mqtts").map(|line| line.word().to_owned()),
        ..LinkDefinition::default()
    })
}

/// Translates the bridge's notification options into the state topic of its first link. On that topic of the remote broker, the link
/// publishes whether it is connected.
fn add_state_topic(section: &Section<'_>, definition: &mut LinkDefinition) -> Result<(), String> {
    let (switch, local_only) = (section.get("notifications"), section.get("notifications_local_only"));
    let is_on = switch.map(Line::is_true).transpose()? != Some(false);
    let is_there = is_on && local_only.map(Line::is_true).transpose()? != Some(true);
    let topic = section.get("notification_topic");
    definition.state_topic = topic
        .map(|line| line.word().to_owned())
        .filter(|topic| is_there && Topic::try_from(topic.as_str()).is_ok());
    for line in [switch, local_only, topic].into_iter().flatten() {
        match &definition.state_topic {
            _ if !is_on => line.say(Outcome::Same, "the default"),
            Some(topic) => line.say(
                Outcome::Differs,
                format!("--state-topic {topic}, at the other broker only. Here, see `quartet link list`"),
            ),
            None => line.say(Outcome::Differs, defaults::NOTIFICATIONS),
        }
    }
    Ok(())
}

fn is_tls(section: &Section<'_>) -> Result<bool, String> {
    Ok(section
        .any(&["bridge_cafile", "bridge_capath"])
        .or(section.turned_on("bridge_tls_use_os_certs")?)
        .is_some())
}

/// Adds the password and TLS files of the bridge `name` to its links, as secrets.
fn add_secrets(
    section: &Section<'_>,
    name: &str,
    links: &mut [(String, LinkDefinition)],
    import: &mut Import<'_>,
) -> Result<(), String> {
    let secret = |kind: &str| format!("{name}-{kind}");
    let file = |kind: &str| format!("{LINK_SECRETS}/{}", secret(kind));
    let mut carried = Vec::new();
    let has_user = section.any(&["remote_username", "username"]).is_some();
    if let Some(line) = section.any(&["remote_password", "password"]).filter(|_| has_user) {
        line.say(Outcome::Same, file("password"));
        import.installation.files.insert(file("password"), line.value.clone().into_bytes());
        carried.push(("password", file("password")));
    }
    let named = ["bridge_cafile", "bridge_capath"].map(|option| section.get(option));
    for line in named.into_iter().chain([section.turned_on("bridge_tls_use_os_certs")?]).flatten() {
        line.say(Outcome::Same, "the link trusts the CAs of the node's machine");
    }
    let own = named.map(|line| line.filter(|line| !SYSTEM_AUTHORITIES.contains(&line.value.as_str())));
    if let Some(bytes) = certificates::authorities(own, import)? {
        carried.push((
            "authority",
            certificates::carry_authorities(own, bytes, "the link's authority", file("authority"), import)?,
        ));
    }
    for (option, kind) in [("bridge_certfile", "certificate"), ("bridge_keyfile", "key")] {
        if is_tls(section)?
            && let Some(line) = section.get(option)
        {
            carried
                .push((kind, certificates::carry(line, &format!("the link's {kind}"), file(kind), import)?));
            certificates::note_defect(line, &import.file(line)?, CertificateHolder::Client, import);
        }
    }
    for (kind, path) in &carried {
        import.installation.set("links", "secrets", LINK_SECRETS);
        // A link can only refer to files in the secrets directory, so a file that stays elsewhere needs a symbolic link there.
        if *path != file(kind) {
            import.installation.symbolic_links.insert(file(kind), path.into());
        }
    }
    let named = |wanted| carried.iter().any(|(kind, _)| *kind == wanted).then(|| secret(wanted));
    let insecure = section.get("bridge_insecure");
    let is_insecure = insecure.map(Line::is_true).transpose()? == Some(true);
    let no_host_check = is_insecure && named("authority").is_some();
    match insecure {
        Some(line) if is_insecure && !no_host_check => {
            line.say(Outcome::Differs, "with the CAs of the machine, a link checks the host name")
        }
        Some(line) => line.say(Outcome::Same, if no_host_check { "--no-host-check" } else { "the default" }),
        None => {}
    }
    for (_, definition) in links {
        definition.no_host_check = no_host_check;
        (definition.password_secret, definition.authority_secret) = (named("password"), named("authority"));
        (definition.certificate_secret, definition.key_secret) = (named("certificate"), named("key"));
    }
    Ok(())
}

/// Converts a bridge address to `host:port` for a URL. As in Mosquitto, the port follows the last colon, and defaults to 1883 even with
/// TLS.
fn host(text: &str) -> String {
    match text.rsplit_once(':') {
        Some((ipv6, port)) if ipv6.contains(':') && !ipv6.starts_with('[') => format!("[{ipv6}]:{port}"),
        Some(_) => text.to_owned(),
        None => format!("{text}:1883"),
    }
}

/// Returns the suffix of the link's URL that selects the MQTT version. MQTT 5.0 is used unless the bridge names another version, because
/// only 5.0 prevents forwarded messages from being echoed back.
fn version(section: &Section<'_>, address: &Line) -> Result<&'static str, String> {
    let Some(line) = section.get("bridge_protocol_version") else {
        let text = "the link speaks MQTT 5.0. If that broker lacks it, write `bridge_protocol_version mqttv311` and import again";
        address.say(Outcome::Differs, text);
        return Ok("");
    };
    address.say(Outcome::Same, "the hosts in the link's URL");
    match line.word() {
        "mqttv50" => {
            line.say(Outcome::Same, "the default");
            Ok("")
        }
        "mqttv311" | "mqttv31" => {
            let text = "?version=3.1.1. A message that matches both directions comes back once, and incoming ones lose RETAIN. \
                        If that broker has MQTT 5.0, write mqttv50 and import again";
            line.say(Outcome::Differs, text);
            Ok("?version=3.1.1")
        }
        _ => Err(line.fault("write mqttv50, mqttv311 or mqttv31")),
    }
}
