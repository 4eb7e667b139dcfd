//! Rewrites the ACL for mount points. With the mount point `acme/`, Mosquitto checks the topic `acme/hall/1`, whereas Quartet checks
//! `hall/1`, the topic that the client sees.
//!
//! The ACL is unchanged for clients without a tenant. Each tenant gets the rules that match topics under its mount point, with their first
//! level removed. An allow rule that cannot be rewritten is left out. If a deny rule cannot be rewritten, the tenant is not imported.

use std::collections::{BTreeMap, BTreeSet};

use quartet_acl::{AccessList, Format, MAXIMUM_TEXT, Rule, RuleSubject, Scope};

use super::Import;
use super::access_list::DENY_ALL;
use super::security::Security;
use crate::Outcome;
use crate::installation::ACCESS_LIST;

/// The ACL for a tenant whose listeners had no ACL file although other listeners had one. It allows everything.
const ALLOW_ALL: &str = "pattern readwrite #";

/// Rewrites the installation's ACL for the listeners with these tenants. Returns the tenants for which that fails, with the reason.
pub(super) fn translate<'a>(
    tenants: &BTreeSet<Option<&'a str>>,
    security: &Security,
    import: &mut Import<'_>,
) -> BTreeMap<&'a str, String> {
    let names = || tenants.iter().copied().flatten();
    let file = import.installation.files.get(ACCESS_LIST).filter(|_| names().next().is_some());
    let shared = match file.map(|file| parse(&String::from_utf8_lossy(file))) {
        None => {
            if tenants.contains(&None) && names().next().is_some() {
                keep_tenants_open(import);
            }
            return BTreeMap::new();
        }
        Some(Ok(shared)) => shared,
        Some(Err(why)) => return names().map(|name| (name, why.clone())).collect(),
    };
    let format = shared.format().filter(|_| !shared.is_empty()).unwrap_or(Format::Mosquitto);
    let mut text = match format {
        _ if shared.is_empty() || !tenants.contains(&None) => String::new(),
        // Copy the original text, so that the ACL file's comments are kept.
        Format::Mosquitto => format!("{}\n{}", Scope::NoTenant, shared.text()),
        Format::Quartet => section(&Scope::NoTenant, shared.rules(), format),
    };
    let mut refused = BTreeMap::new();
    for name in names() {
        let list = match security.tenant_lists.get(name) {
            None => parse(ALLOW_ALL),
            Some(own) => own.as_deref().map_or_else(|| Ok(shared.clone()), parse),
        };
        let rules = list.and_then(|list| rules_below(name, &list, import));
        let why = match rules.map(|rules| section(&Scope::Tenant(name.to_owned()), rules, format)) {
            Ok(more) if text.len() + more.len() <= MAXIMUM_TEXT => {
                text += &more;
                continue;
            }
            Ok(_) => "with this tenant's rules the ACL is too long; replace rules for users with patterns"
                .to_owned(),
            Err(why) => why,
        };
        refused.insert(name, why);
    }
    if refused.len() < names().count() {
        import.installation.set_access_list(if text.is_empty() {
            DENY_ALL.into()
        } else {
            text.into_bytes()
        });
    }
    refused
}

/// Without an ACL, the clients of a listener without a mount point have all topics. There is no rule that could say so.
fn keep_tenants_open(import: &mut Import<'_>) {
    let key = import.installation.set("settings", "open_tenants", true);
    let text = format!(
        "{key}: their clients go on reaching all tenants. An alarm names those that do, until you end that (docs/tenants.md)"
    );
    import.notes.add("listeners", "without a mount point", Outcome::Differs, text);
}

fn parse(text: &str) -> Result<AccessList, String> {
    let problem = match AccessList::parse_typed(text) {
        Ok(list) if !list.has_scopes() => return Ok(list),
        Ok(_) => "Mosquitto knows no lines about tenants".to_owned(),
        Err(problems) => problems.first().map(ToString::to_string).unwrap_or_default(),
    };
    Err(format!("the ACL cannot be rewritten for a tenant ({problem}); correct it and import again"))
}

/// Returns the rules of `list` that match topics under the tenant's mount point, with the mount point removed from their filters.
fn rules_below(tenant: &str, list: &AccessList, import: &mut Import<'_>) -> Result<Vec<Rule>, String> {
    let (mut rules, lines) = (Vec::new(), Vec::from_iter(list.text().split('\n').map(str::trim)));
    for mut rule in list.rules() {
        let line = lines[rule.line.number() as usize - 1];
        match filter_below(tenant, &rule) {
            Ok(None) => {}
            Ok(Some(filter)) => {
                rule.filter = filter.to_owned();
                rules.push(rule);
            }
            Err(why) if rule.allows() => {
                import.notes.add(
                    ACCESS_LIST,
                    line,
                    Outcome::Differs,
                    format!("left out for the tenant {tenant}: {why}"),
                );
            }
            Err(why) => return Err(format!("the ACL's `{line}` cannot be rewritten for a tenant: {why}")),
        }
    }
    Ok(rules)
}

/// Returns the rule's filter relative to the tenant's mount point, or `None` if the rule is irrelevant there. The error says why the rule
/// cannot be rewritten.
fn filter_below<'a>(tenant: &str, rule: &'a Rule) -> Result<Option<&'a str>, &'static str> {
    let (first, rest) = rule.filter.split_once('/').unwrap_or((&rule.filter, ""));
    let name_at = ["%u", "%c"].into_iter().filter_map(|name| first.find(name)).min();
    if rule.substitutes && name_at.is_some_and(|at| tenant.starts_with(&first[..at])) {
        Err(
            "a client's name decides whether its first level is the mount point; write that level out and import again",
        )
    } else if first == "#" {
        Ok(Some(first))
    } else if !["+", tenant].contains(&first) || rest.is_empty() {
        Ok(None)
    } else if rest.starts_with('$') && rule.allows() {
        Err("its topic $x/y would be $x/TENANT/y to other clients; check their rules, then add this one")
    } else if rest.starts_with('$') {
        // This denial is not needed, because no rewritten rule allows a tenant any `$` topic.
        Ok(None)
    } else if rest.starts_with(char::is_whitespace) {
        Err("its topic would begin with a space; write + for that level and import again")
    } else {
        Ok(Some(rest))
    }
}

/// Formats `rules` as the ACL lines of one scope, such as a tenant. In Mosquitto's format the rules for anonymous clients come first, as in
/// the original file.
fn section(scope: &Scope, rules: Vec<Rule>, format: Format) -> String {
    let mut text = match format {
        _ if rules.is_empty() => return String::new(),
        Format::Quartet => "\n".to_owned(),
        Format::Mosquitto => format!("\n{scope}\n"),
    };
    let mut user = None;
    for mut rule in rules {
        if format == Format::Quartet {
            rule.scope = Some(scope.clone());
            text += &format!("{rule}\n");
            continue;
        }
        let access = match (rule.allows(), rule.publish, rule.receive) {
            (false, ..) => "deny",
            (true, true, true) => "readwrite",
            (true, true, false) => "write",
            (true, false, _) => "read",
        };
        if let RuleSubject::User(name) = rule.subject
            && user.as_ref() != Some(&name)
        {
            text += &format!("user {}\n", user.insert(name));
        }
        text += &format!("{} {access} {}\n", if rule.substitutes { "pattern" } else { "topic" }, rule.filter);
    }
    text
}
