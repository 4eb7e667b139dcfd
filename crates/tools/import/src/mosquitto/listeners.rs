//! Decides which of Mosquitto's listeners are imported, and with which configuration keys. A listener that would grant more access in
//! Quartet is left out.

use std::net::{Ipv4Addr, SocketAddr};

use super::addresses::{self, Addresses, PORT};
use super::lines::{Line, Section};
use super::mount_points::{self, Mounts};
use super::options::Sections;
use super::plugins::Plugins;
use super::rules::Rules;
use super::security::Security;
use super::tls::Tls;
use super::{Import, access_list, defaults, leave_out, limits, mounted_rules};
use crate::Outcome;
use crate::installation::{Keys, Listener};

/// Listener options that restrict access in a way that cannot be imported, each with advice for the user. Such a listener is left out,
/// because it would be open without the option.
const GUARDS: [(&str, &str); 2] = [
    ("psk_hint", "there is no TLS with pre-shared keys; give the clients certificates or passwords"),
    ("enable_proxy_protocol", "add it with proxy_protocol, and name your balancers in trusted_proxies"),
];

const UNKNOWN_GUARD: &str = "Quartet lacks this, and it may have kept clients out. If the other lines are guard enough, import a copy \
                             of the configuration without it. Otherwise write the users and rules anew (docs/security.md)";

/// A listener of Mosquitto.
struct OldListener<'a> {
    lines: &'a Section<'a>,
    rules: Rules<'a>,
    tls: Option<Tls<'a>>,
}

pub(super) fn translate<'a>(
    sections: &'a Sections<'a>,
    plugins: &Plugins<'a>,
    import: &mut Import<'_>,
) -> Result<(Security, Mounts<'a>), String> {
    let mut listeners = Vec::new();
    for lines in opened(sections) {
        let rules = Rules::of(lines, sections, plugins)?;
        if let Some((line, why)) = obstacle(lines) {
            leave_out(lines, line, why);
            continue;
        }
        if let Some((line, why)) = mount_points::obstacle(lines) {
            leave_out(lines, line, &why);
            continue;
        }
        let listener = OldListener { lines, rules, tls: Tls::of(lines)? };
        match listener.obstacle()? {
            Some((line, why)) => leave_out(lines, line, why),
            None => listeners.push(listener),
        }
    }
    let mut security = Security::default();
    let kept = match listeners.iter().any(OldListener::lets_in) {
        true => sharing(listeners, &mut security, import)?,
        false => closed(listeners, import),
    };
    let mut mounts = Mounts { has_dollar_topics: !security.has_access_list(), ..Mounts::default() };
    for listener in &kept {
        listener.add(sections, &mut security, &mut mounts, import)?;
    }
    limits::of_listeners(
        &kept.iter().map(|listener| listener.lines).collect::<Vec<_>>(),
        &sections.general,
        import,
    )?;
    defaults::of_clients(
        &sections.general,
        &security,
        kept.iter().any(|listener| listener.tls.is_some()),
        import,
    );
    Ok((security, mounts))
}

/// Returns the listeners that Mosquitto opens. Certain options before a file's first `listener` line create an implicit listener on
/// port 1883.
fn opened<'a>(sections: &'a Sections<'a>) -> impl Iterator<Item = &'a Section<'a>> {
    let default = &sections.default_listener;
    let is_taken = sections
        .listeners
        .iter()
        .filter_map(|lines| lines.get("listener"))
        .any(|line| line.word().parse() == Ok(PORT));
    let has_default = default.any(&["port", "bind_address"]).is_some()
        || sections.listeners.is_empty()
        || (default.lines().any(opens_default) && !is_taken);
    for line in default.lines().filter(|_| !has_default) {
        let port = if is_taken {
            ""
        } else {
            ". Mosquitto 2.1 opens port 1883 for it, and that port is gone: write `listener 1883` above it"
        };
        let text = format!(
            "it stands before the first listener of its file; move it below the one that it is for{port}"
        );
        line.say(Outcome::Missing, text);
    }
    has_default.then_some(default).into_iter().chain(&sections.listeners)
}

/// Whether this line, placed before the first `listener` line, makes every release of Mosquitto 2 open the default listener.
fn opens_default(line: &Line) -> bool {
    match line.option.as_str() {
        "max_connections" => line.limit().is_ok_and(|limit| limit.is_some()),
        "max_qos" => line.word() != "2",
        "protocol" => line.word() != "mqtt",
        "require_certificate"
        | "use_identity_as_username"
        | "use_subject_as_username"
        | "use_username_as_clientid" => line.is_true() == Ok(true),
        "allow_zero_length_clientid" => line.is_true() == Ok(false),
        "bind_interface" | "cafile" | "capath" | "certfile" | "keyfile" | "crlfile" | "ciphers"
        | "ciphers_tls1.3" | "dhparamfile" | "psk_hint" | "psk_file" | "mount_point" | "socket_domain"
        | "password_file" | "plugin" | "auth_plugin" => true,
        _ => false,
    }
}

/// Finds a line that prevents importing the listener regardless of its access rules, such as a Unix socket. Returns the line and the
/// reason.
fn obstacle<'a>(listener: &Section<'a>) -> Option<(&'a Line, &'static str)> {
    let guard = GUARDS.into_iter().find_map(|(option, why)| Some((listener.get(option)?, why)));
    let socket = listener.get("listener").filter(|line| line.word() == "0");
    let other = listener.get("protocol").filter(|line| !matches!(line.word(), "mqtt" | "websockets"));
    guard
        .or(socket.map(|line| (line, "there are no Unix sockets; use 127.0.0.1")))
        .or(other.map(|line| (line, "a listener speaks MQTT or WebSocket")))
}

/// Keeps the listeners that can share one password file and one ACL. A listener that admits nobody is left out, because in Quartet it would
/// admit the users of the other listeners.
fn sharing<'a>(
    mut listeners: Vec<OldListener<'a>>,
    security: &mut Security,
    import: &mut Import<'_>,
) -> Result<Vec<OldListener<'a>>, String> {
    // Handle listeners without a tenant first: the first ACL file seen becomes the shared ACL, and only tenants can have a different one.
    listeners.sort_by_key(|listener| listener.rules.tenant.is_some());
    let mut kept = Vec::new();
    for listener in listeners {
        let OldListener { lines, rules, .. } = &listener;
        if let Some(guard) = rules.guards.first() {
            leave_out(lines, guard, UNKNOWN_GUARD);
        } else if !listener.lets_in() {
            let cause = listener.head().or(lines.lines().next());
            cause.inspect(|cause| {
                leave_out(
                    lines,
                    cause,
                    "it lets nobody in, with neither a password file nor anonymous clients",
                )
            });
        } else if let Some(line) = security.share(rules, import)? {
            leave_out(
                lines,
                line,
                "all listeners must share one such file, and there is another; merge the files",
            );
        } else {
            kept.push(listener);
        }
    }
    let tenants = kept.iter().map(|listener| listener.rules.tenant).collect();
    let refused = mounted_rules::translate(&tenants, security, import);
    kept.retain(|OldListener { lines, rules, .. }| {
        let cause = lines.get("mount_point").zip(rules.tenant.and_then(|tenant| refused.get(tenant)));
        cause.inspect(|(line, why)| leave_out(lines, line, why)).is_none()
    });
    Ok(if kept.is_empty() { closed(kept, import) } else { kept })
}

/// Handles the case that no listener may admit anybody. The listeners are kept with an empty set of users, so that users can be added
/// later.
fn closed<'a>(listeners: Vec<OldListener<'a>>, import: &mut Import<'_>) -> Vec<OldListener<'a>> {
    import.installation.set_users([]);
    for guard in listeners.iter().flat_map(|listener| &listener.rules.guards) {
        import.installation.set_access_list(access_list::DENY_ALL.into());
        guard.say(
            Outcome::Missing,
            format!("nobody is let in, and the ACL denies everything: {UNKNOWN_GUARD}"),
        );
    }
    if listeners.is_empty() {
        let address = SocketAddr::new(Ipv4Addr::LOCALHOST.into(), PORT);
        import.installation.listeners.push(Listener { address, keys: Vec::new(), is_open: false });
        let text = format!("a node needs one: {address}, for users that you add with `quartet user add`");
        import.notes.add("listeners", "none could be carried over", Outcome::Differs, text);
    }
    listeners
}

impl<'a> OldListener<'a> {
    fn head(&self) -> Option<&'a Line> {
        self.lines.any(&["listener", "port", "bind_address"])
    }

    /// Whether the listener admits any client, and uses only access checks that Quartet also has.
    fn lets_in(&self) -> bool {
        let Rules { passwords, guards, is_open, .. } = &self.rules;
        guards.is_empty()
            && (*is_open || !passwords.is_empty() || self.tls.is_some_and(|tls| tls.identity.is_some()))
    }

    /// Finds a line that could give this listener's clients more rights in Quartet than in Mosquitto. Returns the line and the reason.
    fn obstacle(&self) -> Result<Option<(&'a Line, &'static str)>, String> {
        let Rules { passwords, access_lists, is_open, .. } = &self.rules;
        let trusts_names =
            *is_open && passwords.is_empty() && self.tls.is_none_or(|tls| tls.identity.is_none());
        let as_id = self
            .lines
            .turned_on("use_username_as_clientid")?
            .filter(|_| trusts_names && !access_lists.is_empty());
        let why = "without a password file its clients would get the rights of anonymous ones; give the users passwords and import again";
        Ok(self.tls.and_then(|tls| tls.obstacle(&self.rules)).or(as_id.map(|line| (line, why))))
    }

    /// Adds one Quartet listener for each address of this Mosquitto listener.
    fn add(
        &self,
        sections: &Sections<'_>,
        security: &mut Security,
        mounts: &mut Mounts<'a>,
        import: &mut Import<'_>,
    ) -> Result<(), String> {
        let Self { lines, rules, tls } = self;
        let Addresses { all: addresses, lacks_interface } =
            addresses::of(lines, sections.is_local_only(), import)?;
        let port = addresses.first().map_or(PORT, SocketAddr::port);
        mounts.add(lines, port, import)?;
        let mut keys = websocket(lines);
        if let Some(tls) = tls {
            tls.add_files(lines, port, &mut keys, import)?;
            tls.add_identity(rules, &mut keys, security);
        }
        let is_open = rules.is_open && self.lets_in() && tls.is_none_or(|tls| tls.required.is_none());
        security.has_anonymous_clients |= is_open;
        keys.extend(is_open.then(|| ("anonymous", "allow".into())));
        self.note_anonymous(security, import);
        if let Some(line) = lines.turned_on("use_username_as_clientid")? {
            keys.push(("use_username_as_client_id", true.into()));
            line.say(Outcome::Same, "use_username_as_client_id = true");
        }
        // Without a tenant, set `sys = "allow"`, because in Mosquitto only the ACL restricts `$SYS`. Clients under a mount point could not
        // reach `$SYS`.
        keys.push(rules.tenant.map_or(("sys", "allow".into()), |tenant| ("tenant", tenant.into())));
        let is_confined = lacks_interface || (sections.is_local_only() && lines.lines().any(opens_default));
        let is_unset = sections.per_listener
            && lines.get("listener").is_none()
            && rules.anonymous.is_none()
            && !rules.is_open;
        let differences = [
            is_unset.then_some("anonymous clients are refused, whom Mosquitto 2.0.11 lets in here"),
            (!self.lets_in()).then_some(
                "it lets nobody in: add users with `quartet user add`, or write anonymous = \"allow\"",
            ),
            is_confined
                .then_some("only this machine reaches it: for others, write the address into quartet.toml"),
            security.shared_with(rules),
        ];
        let outcome = if differences.iter().any(Option::is_some) { Outcome::Differs } else { Outcome::Same };
        let shown: Vec<String> = addresses.iter().map(SocketAddr::to_string).collect();
        let text = differences
            .into_iter()
            .flatten()
            .fold(format!("[[listener]] on {}", shown.join(" and ")), |text, more| text + "; " + more);
        let heads = ["listener", "port", "bind_address", "socket_domain"].map(|option| lines.get(option));
        heads.into_iter().flatten().for_each(|line| line.say(outcome, &text));
        if self.head().is_none() {
            let original = if sections.is_local_only() {
                "no listener"
            } else {
                "options before the first listener of a file"
            };
            import.notes.add(defaults::PLACE, original, outcome, text);
        }
        let added = addresses.into_iter().map(|address| Listener { address, keys: keys.clone(), is_open });
        import.installation.listeners.extend(added);
        Ok(())
    }

    fn note_anonymous(&self, security: &Security, import: &mut Import<'_>) {
        let (outcome, text) = match self.rules.is_open {
            false => (Outcome::Same, "anonymous = \"deny\", the default"),
            true if self.lets_in() => security.note_on_anonymous(),
            true => {
                (Outcome::Differs, "anonymous = \"deny\", since Mosquitto had a guard that Quartet lacks")
            }
        };
        match self.rules.anonymous {
            Some(line) => line.say(outcome, text),
            None if self.rules.is_open => {
                import.notes.add(defaults::PLACE, "anonymous clients, without a listener", outcome, text)
            }
            None => {}
        }
    }
}

fn websocket(listener: &Section<'_>) -> Keys {
    let Some(protocol) = listener.get("protocol") else { return Vec::new() };
    if protocol.word() != "websockets" {
        protocol.say(Outcome::Same, "the default");
        return Vec::new();
    }
    let named = listener.lines().filter(|line| line.option == "websockets_origin");
    let named = named.inspect(|line| line.say(Outcome::Same, "allowed_origins"));
    let mut origins: Vec<&str> = named.map(Line::word).collect();
    if origins.is_empty() {
        origins.push("*");
    }
    let origins = toml::Value::from(origins);
    protocol.say(Outcome::Same, format!("protocol = \"websocket\", allowed_origins = {origins}"));
    vec![("protocol", "websocket".into()), ("allowed_origins", origins)]
}
