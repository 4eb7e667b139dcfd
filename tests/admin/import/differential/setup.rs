//! Generates random Mosquitto configuration files, and the clients (devices) that exercise them.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::IpAddr;

use quartet_tests::Version;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::device::{CERTIFIED, Device};

/// The users' passwords in the first and in the second generated password file.
pub(super) const PASSWORDS: [&str; 2] = ["usual", "other"];

const USERS: [&str; 5] = ["ann", "bob", "eve", "a/b", "a+"];
const IDS: [&str; 12] = ["d1", "d2", "d3", "d4", "d5", "d6", "ann", "bob", "a/b", "d#", "$aws", "open"];

/// The topics that devices publish to. Names from `USERS` and `IDS` occur in them as whole levels and inside levels.
pub(super) const TOPICS: [&str; 12] = [
    "plant",
    "plant/ann/state",
    "plant/bob/state",
    "plant/d1/state",
    "plant/a/b/state",
    "plant/plug_d2/state",
    "plant/ann-notes/state",
    "plant//state",
    "open/news",
    "ann/d1",
    "/lead",
    "$aws/ann/up",
];

pub(super) const MOUNT_POINT: &str = "plant/";

const FILTERS: [&str; 11] = [
    "#",
    "#",
    "plant/#",
    "plant/+/state",
    "plant/ann/#",
    "+/news",
    "+/+",
    "/#",
    "$aws/#",
    "plant/%u/state",
    "$share/g/#",
];
const PATTERNS: [&str; 11] = [
    "plant/%u/#",
    "plant/%c/state",
    "plant/plug_%c/#",
    "plant/%u-notes/#",
    "%u/%c",
    "%c/#",
    "$aws/%u/up",
    "+/%u/#",
    "plant/#",
    "open/#",
    "#",
];
const SUBSCRIPTIONS: [&[&str]; 4] = [
    &["#", "$aws/#"],
    &["#", "$aws/+/up"],
    &["plant/+/state", "open/#", "/#", "ann/d1"],
    &["$share/GROUP/plant/#", "open/news"],
];

/// Broker-wide Mosquitto options, each with the probability in percent that a configuration includes it.
const GENERAL: [(u32, &str); 13] = [
    (25, "max_queued_messages 25"),
    (20, "max_inflight_messages 5"),
    (15, "max_queued_bytes 4000"),
    (15, "max_packet_size 2500"),
    (15, "message_size_limit 2000"),
    (20, "max_keepalive 120"),
    (20, "queue_qos0_messages true"),
    (15, "allow_duplicate_messages true"),
    (10, "allow_duplicate_messages false"),
    (15, "persistent_client_expiration 2h"),
    (20, "persistence true"),
    (20, "log_timestamp false"),
    (4, "clientid_prefixes d"),
];

/// A random test case: Mosquitto's files by name, and the devices that connect.
pub(super) struct Setup {
    pub(super) files: BTreeMap<String, String>,
    pub(super) devices: Vec<Device>,
    /// Mosquitto opens this port last.
    pub(super) last_port: u16,
}

/// What a device has to know of a listener.
struct Listener {
    port: u16,
    is_tls: bool,
    is_mounted: bool,
    takes_user_as_id: bool,
}

struct Dice(StdRng);

impl Setup {
    pub(super) fn new(seed: u64, host: IpAddr, hashes: &[String]) -> Self {
        let mut dice = Dice(StdRng::seed_from_u64(seed));
        let mut files = BTreeMap::new();
        for (nth, name) in ["one", "two"].into_iter().enumerate() {
            files.insert(format!("passwords-{name}"), dice.passwords(&hashes[nth], &hashes[1 - nth]));
            files.insert(format!("acl-{name}"), dice.access_list());
        }
        let per_listener = dice.chance(45);
        let mut main = format!("per_listener_settings {per_listener}\nuser root\nset_tcp_nodelay true\n");
        main += &dice.some(&GENERAL);
        if !per_listener {
            main += &dice.rules();
        }
        let is_split = dice.chance(30);
        let mut listeners = Vec::new();
        for port in (1884..).take(dice.pick(&[1, 2, 2, 3])) {
            let (listener, mut text) = dice.listener(port, host);
            if per_listener {
                text += &dice.rules();
            }
            match is_split {
                true => drop(files.insert(format!("conf.d/{port}.conf"), text)),
                false => main += &text,
            }
            listeners.push(listener);
        }
        if is_split {
            main += "include_dir conf.d\n";
            // This line looks as if it applied to the last listener, but it does not, because it is in another file.
            files.insert("conf.d/last.conf".to_owned(), dice.some(&[(50, "allow_anonymous true")]));
        }
        files.insert("mosquitto.conf".to_owned(), main);
        let last_port = listeners.last().map_or(0, |listener| listener.port);
        Self { files, devices: dice.devices(&listeners), last_port }
    }
}

impl Dice {
    fn chance(&mut self, in_100: u32) -> bool {
        self.0.random_range(0..100) < in_100
    }

    fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.0.random_range(0..all.len())]
    }

    /// Returns a random selection of `lines`. Each line comes with its probability in percent.
    fn some(&mut self, lines: &[(u32, &str)]) -> String {
        lines.iter().filter(|(chance, _)| self.chance(*chance)).map(|(_, line)| format!("{line}\n")).collect()
    }

    fn passwords(&mut self, hash: &str, other: &str) -> String {
        let mut text =
            self.some(&[(30, "# users"), (20, "no colon"), (25, &format!("bob:{other}")), (20, "")]);
        for user in USERS {
            text += &match self.0.random_range(0..12) {
                0 => String::new(),
                1 => format!("{user}:{}\n", PASSWORDS[0]),
                2 => format!("{user} : {hash} \r\n"),
                _ => format!("{user}:{hash}\n"),
            };
        }
        text
    }

    fn access_list(&mut self) -> String {
        let mut text = String::new();
        let accesses = ["", "readwrite ", "readwrite ", "read ", "write ", "deny "];
        for user in [None].into_iter().chain(USERS.into_iter().chain(["press", "CN=ann", "ann"]).map(Some)) {
            if self.chance(25) {
                continue;
            }
            text.extend(user.map(|user| format!("user {user}\n")));
            for _ in 0..self.pick(&[0, 1, 2, 3, 4]) {
                text += &match self.chance(25) {
                    true => format!("pattern {}{}\n", self.pick(&accesses), self.pick(&PATTERNS)),
                    false => format!("topic {}{}\n", self.pick(&accesses), self.pick(&FILTERS)),
                };
            }
        }
        text
    }

    fn rules(&mut self) -> String {
        let mut file = || self.pick(&["one", "one", "one", "one", "two"]);
        let (passwords, list) =
            (format!("password_file passwords-{}", file()), format!("acl_file acl-{}", file()));
        let anonymous = format!("allow_anonymous {}", self.chance(70));
        self.some(&[(70, &passwords), (70, &list), (65, &anonymous)])
    }

    fn listener(&mut self, port: u16, host: IpAddr) -> (Listener, String) {
        let (is_tls, takes_user_as_id) = (self.chance(25), self.chance(20));
        let mut text = format!("listener {port} {host}{}\n", self.pick(&["", "", " # a remark"]));
        text += &self.some(&[
            (15, "max_connections 100"),
            (10, "max_qos 1"),
            (25, &format!("mount_point {MOUNT_POINT}")),
            (10, "max_topic_alias 3"),
        ]);
        let listener = Listener { port, is_tls, is_mounted: text.contains(MOUNT_POINT), takes_user_as_id };
        if listener.takes_user_as_id {
            text += "use_username_as_clientid true\n";
        }
        if listener.is_tls {
            text += "cafile authority.crt\ncertfile server.crt\nkeyfile server.key\n";
            text += &self.some(&[
                (75, "require_certificate true"),
                (40, "use_identity_as_username true"),
                (25, "use_subject_as_username true"),
            ]);
        }
        (listener, text)
    }

    /// Generates random devices. Their client ids are distinct, even on listeners that use the user name or certificate name as client id.
    fn devices(&mut self, listeners: &[Listener]) -> Vec<Device> {
        let (mut devices, mut taken) = (Vec::new(), BTreeSet::new());
        for _ in 0..16 {
            let Listener { port, is_tls, is_mounted, takes_user_as_id } =
                listeners[self.0.random_range(0..listeners.len())];
            let user = self.chance(80).then(|| self.pick(&USERS));
            let group = format!("g{}", devices.len());
            let device = Device {
                port,
                is_tls,
                is_mounted,
                version: self.pick(&[Version::V311, Version::V5]),
                id: self.pick(&IDS),
                user,
                password: self
                    .pick(&[Some(0), Some(0), Some(0), Some(0), Some(0), Some(1), None])
                    .filter(|_| user.is_some())
                    .map(|nth| PASSWORDS[nth]),
                certificate: (is_tls && self.chance(85)).then(|| self.pick(&CERTIFIED)),
                will: self.pick(&TOPICS),
                filters: self
                    .pick(&SUBSCRIPTIONS)
                    .iter()
                    .filter(|filter| !(is_mounted && filter.starts_with('$')))
                    .map(|filter| filter.replace("GROUP", &group))
                    .collect(),
            };
            let ids =
                if takes_user_as_id { [device.user, device.certificate] } else { [Some(device.id), None] };
            if ids.iter().flatten().all(|id| !taken.contains(id)) {
                taken.extend(ids.into_iter().flatten());
                devices.push(device);
            }
        }
        devices
    }
}

impl fmt::Display for Setup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.files.iter().try_for_each(|(name, text)| write!(f, "── {name}\n{text}"))?;
        self.devices.iter().enumerate().try_for_each(|(nth, device)| writeln!(f, "{nth}: {device:?}"))
    }
}
