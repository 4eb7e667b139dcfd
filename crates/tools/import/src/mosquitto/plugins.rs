//! Classifies Mosquitto's plugins. The password-file and ACL-file plugins of Mosquitto 2.1, dynamic security, and go-auth with files are
//! translated. The SQLite and Sparkplug plugins do not restrict access. Any other plugin is assumed to restrict it.

use super::go_auth::GoAuth;
use super::lines::Line;
use crate::Outcome;

/// The options that load a plugin.
const LOADS: [&str; 4] = ["plugin", "auth_plugin", "global_plugin", "plugin_load"];

/// How a plugin affects the authentication and authorization of clients.
#[derive(Clone, Copy, Debug)]
pub(super) enum Effect<'a> {
    /// The plugin checks passwords by the file that this line names.
    Passwords(&'a Line),
    /// The plugin checks access by the ACL file that this line names.
    AccessList(&'a Line),
    /// The plugin has users and rights of its own.
    Store(UserStore<'a>),
    /// The plugin does not restrict access.
    None,
    Unknown,
}

/// A plugin with users and rights of its own.
#[derive(Clone, Copy, Debug)]
pub(super) enum UserStore<'a> {
    /// The dynamic security plugin, with the configuration line that names its JSON file.
    DynamicSecurity(&'a Line),
    GoAuth(GoAuth<'a>),
}

impl<'a> UserStore<'a> {
    /// Returns the configuration lines that name the plugin's user file and, if it has one, its file of access rules.
    pub(super) fn files(self) -> (&'a Line, Option<&'a Line>) {
        match self {
            Self::DynamicSecurity(file) => (file, Some(file)),
            Self::GoAuth(plugin) => (plugin.passwords, plugin.access_list),
        }
    }
}

/// The plugins of a configuration, each with the line that loads it.
#[derive(Debug, Default)]
pub(super) struct Plugins<'a> {
    loaded: Vec<(&'a Line, Effect<'a>)>,
    /// The line of the plugin that stores the state in SQLite.
    pub(super) store: Option<&'a Line>,
}

impl<'a> Plugins<'a> {
    pub(super) fn new(lines: &'a [Line]) -> Self {
        let loads = |line: &Line| LOADS.contains(&line.option.as_str());
        let mut plugins = Self::default();
        for (at, line) in lines.iter().enumerate().filter(|(_, line)| loads(line)) {
            let options = lines[at + 1..].iter().take_while(|line| !loads(line));
            let option = |name| options.clone().filter(|line| option_name(line) == Some(name)).last();
            let effect = match library(line) {
                "mosquitto_password_file" => {
                    option("password_file").map_or(Effect::Unknown, Effect::Passwords)
                }
                "mosquitto_acl_file" => option("acl_file").map_or(Effect::Unknown, Effect::AccessList),
                "mosquitto_dynamic_security" => option("config_file")
                    .map(UserStore::DynamicSecurity)
                    .map_or(Effect::Unknown, Effect::Store),
                "go-auth" => GoAuth::of(options.clone().collect())
                    .map(UserStore::GoAuth)
                    .map_or(Effect::Unknown, Effect::Store),
                "mosquitto_persist_sqlite" => {
                    plugins.store = Some(line);
                    Effect::None
                }
                "mosquitto_sparkplug_aware" => Effect::None,
                _ => Effect::Unknown,
            };
            match effect {
                Effect::Passwords(_) | Effect::AccessList(_) => {
                    line.say(Outcome::Same, "not needed: a node reads such a file")
                }
                Effect::Store(_) => line.say(
                    Outcome::Differs,
                    "its users and rights are those of the cluster now: change them with `quartet user` \
                     and `quartet acl`",
                ),
                Effect::None => line.say(Outcome::Missing, "there are no plugins; this one keeps nobody out"),
                Effect::Unknown => line.say(Outcome::Missing, "there are no plugins"),
            }
            plugins.loaded.push((line, effect));
        }
        plugins
    }

    /// Returns the effect of the plugin that `line` activates. `None` if the line activates no plugin.
    pub(super) fn used_by(&self, line: &Line) -> Option<Effect<'a>> {
        let is_loaded_by = |load: &Line| match line.option.as_str() {
            "plugin_use" => load.option == "plugin_load" && load.word() == line.word(),
            _ => std::ptr::eq(load, line),
        };
        let effect = self.loaded.iter().find(|(load, _)| is_loaded_by(load)).map(|(_, effect)| *effect);
        match line.option.as_str() {
            "plugin_load" => None,
            "plugin_use" => effect.or(Some(Effect::Unknown)),
            _ => effect,
        }
    }
}

/// The name of an option of a plugin; `None` for other lines.
pub(super) fn option_name(line: &Line) -> Option<&str> {
    line.option.strip_prefix("plugin_opt_").or_else(|| line.option.strip_prefix("auth_opt_"))
}

/// The name of the plugin's file, without directory and extension.
fn library(line: &Line) -> &str {
    let path = match line.option.as_str() {
        "plugin_load" => line.value.split_once(char::is_whitespace).map_or("", |(_, path)| path.trim_start()),
        _ => &line.value,
    };
    let file = path.rsplit(['/', '\\']).next().unwrap_or_default();
    file.split('.').next().unwrap_or_default()
}
