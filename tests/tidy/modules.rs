//! Enforces the layering of modules inside a crate. A module may use only lower ones, so it can be read without the higher ones.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result, ensure};

use crate::{none, sources};

/// Directories, each with its modules from the lowest to the highest.
const ORDERS: &[(&str, &str)] = &[
    (BROKER, "values stores receivers broker inspect gate commands forecast stored invariants"),
    (
        "crates/core/broker/src/values/",
        "timestamp collections digest habits faults mutants connection_id cluster_version capability old_rule limit settings \
         calendar undelivered message json receiver amount subscription stream_request topic_signature delay mark delivery \
         backlog tenant principal visit withdrawal ack waiting publish effect",
    ),
    (
        "crates/core/broker/src/stores/",
        "cluster flapping at_quotas counts user_usage references retained publish_keys delayed dead_letters budget samples store registry acl system",
    ),
    (
        "crates/core/broker/src/receivers/",
        "subscriptions routes broadcasts queue groups link stream reading session waiters sessions work_queue collectors all \
         inspector ledger disk_reads queues sharing jobs",
    ),
    (
        CODEC,
        "writer reader subscription grants mark message link node_report queue_name limits collector settings sites \
         registry tenant backlog waiting command batch rows",
    ),
    (
        "crates/server/replica/src/",
        "tick recent_drops long_work raft_rules role_watch error counters dial shared_key config sink status state view shutdown disk \
         proposing peers applying formed members maintenance driving start service replica",
    ),
];

const BROKER: &str = "crates/core/broker/src/";

const CODEC: &str = "crates/core/codec/src/";

/// The crates whose files never import a name through `lib.rs`.
const WITH_DIRECT_IMPORTS: &[&str] = &[BROKER, CODEC];

/// The receiver expressions whose method calls are checked for layering. They denote the broker or one of its parts, whose types have
/// methods in many modules.
const PARTS_OF_THE_BROKER: [&str; 7] =
    ["self", "broker", "receivers", "cluster", "queues()", "ledger()", "inspect()"];

/// A source file without its comments, and the layer of the module that it belongs to.
struct File<'a> {
    path: &'a str,
    /// The index of the file's module in its directory's entry of `ORDERS`. 0 is the lowest layer.
    rank: usize,
    code: String,
}

fn files_in<'a>(all: &'a [(String, String)], directory: &str, order: &[&str]) -> Result<Vec<File<'a>>> {
    let mut files = Vec::new();
    for (path, text) in all {
        let Some(rest) = path.strip_prefix(directory).filter(|rest| *rest != "lib.rs") else { continue };
        let rank = order.iter().position(|module| words(rest).next() == Some(module));
        let rank = rank.with_context(|| format!("{path}: add its module to `ORDERS` in {}", file!()))?;
        files.push(File { path, rank, code: without_comments(text) });
    }
    let found = BTreeSet::from_iter(files.iter().map(|file| order[file.rank]));
    ensure!(found.len() == order.len(), "{directory}: only {found:?} were found");
    Ok(files)
}

#[test]
fn a_module_imports_only_from_lower_modules() -> Result<()> {
    let all = sources(".rs")?;
    let mut faults = Vec::new();
    for (directory, order) in ORDERS {
        let order = Vec::from_iter(words(order));
        let (package, parent) = directory.split_once("src/").context("a directory of sources")?;
        let lib = format!("{package}src/lib.rs");
        let (_, lib) = all.iter().find(|(path, _)| *path == lib).context(lib)?;
        let absolute = format!("crate::{}", parent.replace('/', "::"));
        for File { path, rank, code } in files_in(&all, directory, &order)? {
            let relative = "super::".repeat(path[directory.len()..].split('/').count());
            let product = code.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
            // Unit tests in any layer may use the top module `invariants`, to check the whole state.
            let of_tests =
                names_after(&code[product.len()..], &absolute).filter(|name| *name != "invariants");
            for name in names_after(product, &absolute).chain(names_after(product, &relative)).chain(of_tests)
            {
                let used = module_of(name, lib);
                if order[rank + 1..].contains(&used) {
                    faults.push(format!("{path}: {} may not use {used}, which is above it", order[rank]));
                }
            }
        }
    }
    none(faults)
}

/// A method call needs no import, so the check of imports alone would miss a call into a higher layer.
#[test]
fn a_module_of_the_broker_calls_no_method_of_a_higher_module() -> Result<()> {
    let all = sources(".rs")?;
    let mut ranked: BTreeMap<&str, (Vec<usize>, String)> = BTreeMap::new();
    for (directory, order) in ORDERS.iter().filter(|(directory, _)| directory.starts_with(BROKER)) {
        for File { path, rank, code } in files_in(&all, directory, &Vec::from_iter(words(order)))? {
            ranked.entry(path).or_insert((Vec::new(), code)).0.push(rank);
        }
    }
    let mut lowest_definitions = BTreeMap::new();
    for (path, (rank, code)) in &ranked {
        // Skip `clone`: most types derive it, so its lowest definition does not appear in the source.
        for name in names_after(code, "fn ").filter(|name| *name != "clone") {
            let lowest = lowest_definitions.entry(name).or_insert((rank, path));
            *lowest = (rank, path).min(*lowest);
        }
    }
    let mut faults = Vec::new();
    for (path, (rank, code)) in &ranked {
        let pieces = Vec::from_iter(code.split('.').map(str::trim));
        for pair in pieces.windows(2) {
            if PARTS_OF_THE_BROKER.iter().any(|part| pair[0].ends_with(part))
                && let Some((method, _)) = pair[1].split_once('(')
                && let Some((_, home)) = lowest_definitions.get(method).filter(|(lowest, _)| *lowest > rank)
            {
                faults.push(format!("{path} may not call `{method}` of {home}, which is above it"));
            }
        }
    }
    none(faults)
}

#[test]
fn a_name_is_imported_from_the_module_that_defines_it() -> Result<()> {
    let all = sources(".rs")?;
    let mut faults = Vec::new();
    for directory in WITH_DIRECT_IMPORTS {
        let is_module = |name: &str| all.iter().any(|(path, _)| *path == format!("{directory}{name}.rs"));
        for (path, text) in all.iter().filter(|(path, _)| path.starts_with(directory)) {
            // Exempt exported macros, which live at the crate root and can refer only to exported names.
            let code = without_comments(text).replace("$crate::", "").replace("crate::mutant;", "");
            let indirect = names_after(&code, "crate::").filter(|name| !is_module(name));
            faults.extend(indirect.map(|name| format!("{path}: `{name}` is imported through lib.rs")));
        }
    }
    none(faults)
}

#[test]
fn the_broker_exports_only_names_that_others_use() -> Result<()> {
    let all = sources(".rs")?;
    let (_, lib) = all.iter().find(|(path, _)| *path == format!("{BROKER}lib.rs")).context("lib.rs")?;
    let users =
        all.iter().filter(|(path, text)| !path.starts_with(BROKER) && text.contains("quartet_broker::"));
    let users = Vec::from_iter(users.map(|(_, text)| without_comments(text)));
    let used = BTreeSet::from_iter(users.iter().flat_map(|code| words(code)));
    let exported = exports(lib).filter_map(|export| export.rsplit("::").next()).flat_map(words);
    none(
        exported
            .filter(|name| !used.contains(name))
            .map(|name| format!("lib.rs exports {name}, which nobody uses"))
            .collect(),
    )
}

fn without_comments(text: &str) -> String {
    Vec::from_iter(text.lines().map(|line| line.split_once("//").map_or(line, |(code, _)| code))).join("\n")
}

/// Returns the identifier after each occurrence of `prefix` in `code`. If a list in braces follows, returns the first identifier of each
/// item.
fn names_after<'a>(code: &'a str, prefix: &'a str) -> impl Iterator<Item = &'a str> {
    let items = code.split(prefix).skip(1).flat_map(|rest| match rest.strip_prefix('{') {
        Some(list) => list.split(';').next().unwrap_or_default().split(',').collect(),
        None => vec![rest],
    });
    items.filter_map(|path| words(path).next())
}

pub(crate) fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|letter: char| !letter.is_alphanumeric() && letter != '_').filter(|word| !word.is_empty())
}

/// Returns the text between `pub use` and `;` for each re-export in a `lib.rs`.
fn exports(lib: &str) -> impl Iterator<Item = &str> {
    lib.split("\npub use ").skip(1).filter_map(|export| export.split(';').next())
}

/// If `name` is a type that `lib.rs` re-exports, returns the top-level module that it comes from. Otherwise returns `name`.
fn module_of<'a>(name: &'a str, lib: &'a str) -> &'a str {
    let export = exports(lib)
        .find(|export| name.starts_with(char::is_uppercase) && words(export).any(|word| word == name));
    export.and_then(|export| words(export).next()).unwrap_or(name)
}
