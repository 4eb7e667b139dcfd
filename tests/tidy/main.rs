//! Lints for the source tree: file headers, dependencies between crates and modules, file names, citations of the MQTT standard, and
//! markers of unfinished work.

mod bounds;
mod host;
mod modules;
mod questions;
mod statements;

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};

/// The maximum number of lines in a source file. A longer file probably does two jobs and should be split.
const MOST_LINES: usize = 700;

fn root() -> PathBuf {
    quartet_tests::package().join("..")
}

/// Returns the path (relative to the repository) and the text of each source file whose name ends in `ending`.
fn sources(ending: &str) -> Result<Vec<(String, String)>> {
    let mut found = Vec::new();
    for directory in ["crates", "tests", "fuzz"] {
        collect(&root().join(directory), ending, &mut found)?;
    }
    ensure!(!found.is_empty(), "no file that ends in {ending} was found");
    Ok(found)
}

fn collect(directory: &Path, ending: &str, found: &mut Vec<(String, String)>) -> Result<()> {
    for entry in fs::read_dir(directory).with_context(|| format!("reading {}", directory.display()))? {
        let path = entry?.path();
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        if path.is_dir() {
            // Build output and corpora are not checked.
            if !matches!(name.as_str(), "target" | "corpus" | "artifacts" | "regressions") {
                collect(&path, ending, found)?;
            }
        } else if name.ends_with(ending) {
            let text = fs::read_to_string(&path).with_context(|| format!("reading {}", path.display()))?;
            let shown = path.strip_prefix(root()).unwrap_or(&path).display().to_string();
            found.push((shown, text));
        }
    }
    Ok(())
}

fn none(faults: Vec<String>) -> Result<()> {
    ensure!(faults.is_empty(), "{} faults:\n{}", faults.len(), faults.join("\n"));
    Ok(())
}

#[test]
fn every_rust_file_starts_with_a_module_doc_comment() -> Result<()> {
    let files = sources(".rs")?;
    none(
        files
            .into_iter()
            .filter(|(_, text)| !text.starts_with("//! "))
            .map(|(path, _)| format!("{path}: no `//!` on its first line"))
            .collect(),
    )
}

#[test]
fn no_file_is_too_long() -> Result<()> {
    let files = sources(".rs")?;
    none(
        files
            .into_iter()
            .map(|(path, text)| (path, text.lines().count()))
            .filter(|(_, lines)| *lines > MOST_LINES)
            .map(|(path, lines)| format!("{path}: {lines} lines; split it"))
            .collect(),
    )
}

#[test]
fn no_source_path_has_a_vague_name_such_as_util_or_misc() -> Result<()> {
    let empty = ["util", "utils", "common", "misc", "helper", "helpers", "manager"];
    let files = sources(".rs")?;
    none(
        files
            .into_iter()
            .filter(|(path, _)| {
                let words = path.trim_end_matches(".rs").split(['/', '_', '-']);
                words.into_iter().any(|word| empty.contains(&word))
            })
            .map(|(path, _)| format!("{path}: say what it is, not that it is useful"))
            .collect(),
    )
}

/// Nothing is served or proposed by these rules, so no other crate has a reason to ask for them.
#[test]
fn only_the_replay_of_stored_data_names_old_rules() -> Result<()> {
    let allowed = ["crates/core/broker/", "crates/core/codec/", "tests/tidy/"];
    let mut faults = Vec::new();
    for (path, text) in sources(".rs")? {
        if text.contains("OldRule") && !allowed.iter().any(|place| path.starts_with(place)) {
            faults.push(format!("{path}: take the cluster version of the last release as given"));
        }
    }
    none(faults)
}

/// Each crate may depend only on the workspace crates that are listed for it here.
#[test]
fn crates_depend_only_downwards() -> Result<()> {
    let allowed: [(&str, &[&str]); 37] = [
        ("host", &[]),
        (
            "node-sim",
            &[
                "admin",
                "broker",
                "client",
                "configuration",
                "host",
                "node",
                "operators",
                "packet",
                "replica",
                "tests",
            ],
        ),
        ("kafka-ffi", &[]),
        ("sparkplug", &["packet"]),
        ("egress", &["text-file"]),
        ("units", &[]),
        ("test-ports", &[]),
        ("packet", &[]),
        ("acl", &["packet"]),
        ("broker", &["acl", "packet"]),
        ("codec", &["acl", "broker", "packet"]),
        ("connection", &["acl", "broker", "packet"]),
        ("replica-core", &["broker", "codec", "packet"]),
        ("raft-log", &["host", "replica-core"]),
        ("import", &["acl", "broker", "link", "packet", "text-file"]),
        ("link-options", &[]),
        ("link", &["broker", "connection", "link-options", "packet", "sparkplug"]),
        ("link-runner", &["kafka-ffi", "broker", "link", "packet", "egress", "text-file"]),
        ("replica", &["host", "acl", "broker", "codec", "replica-core", "packet", "raft-log"]),
        ("text-file", &["acl"]),
        ("metrics", &["host", "broker", "connection", "packet"]),
        ("cluster-port", &["host", "admin", "edge", "egress", "metrics", "replica"]),
        (
            "edge",
            &[
                "host",
                "admin",
                "broker",
                "connection",
                "egress",
                "metrics",
                "packet",
                "text-file",
                "websocket",
            ],
        ),
        (
            "authentication",
            &[
                "host",
                "acl",
                "admin",
                "broker",
                "connection",
                "edge",
                "egress",
                "metrics",
                "packet",
                "replica",
                "text-file",
                "units",
            ],
        ),
        (
            "configuration",
            &[
                "host",
                "acl",
                "authentication",
                "broker",
                "cluster-port",
                "connection",
                "edge",
                "egress",
                "replica",
                "text-file",
                "units",
                "websocket",
            ],
        ),
        (
            "clients",
            &[
                "host",
                "acl",
                "admin",
                "authentication",
                "broker",
                "configuration",
                "connection",
                "edge",
                "link",
                "link-runner",
                "metrics",
                "packet",
                "replica",
                "text-file",
                "units",
                "websocket",
            ],
        ),
        (
            "operators",
            &[
                "host",
                "acl",
                "admin",
                "authentication",
                "broker",
                "clients",
                "codec",
                "configuration",
                "cluster-port",
                "connection",
                "edge",
                "link",
                "link-runner",
                "metrics",
                "packet",
                "replica",
                "text-file",
                "units",
                "websocket",
            ],
        ),
        (
            "node",
            &[
                "host",
                "authentication",
                "broker",
                "clients",
                "configuration",
                "cluster-port",
                "connection",
                "edge",
                "metrics",
                "operators",
                "replica",
            ],
        ),
        ("admin", &["host", "link-options"]),
        ("client", &["packet", "egress", "text-file"]),
        (
            "quartet",
            &[
                "host",
                "sparkplug",
                "acl",
                "admin",
                "bench",
                "broker",
                "chaos",
                "client",
                "cluster-port",
                "connection",
                "import",
                "link",
                "node",
                "edge",
                "authentication",
                "configuration",
                "clients",
                "operators",
                "text-file",
                "packet",
                "replica",
                "units",
                "egress",
            ],
        ),
        ("websocket", &[]),
        ("chaos", &["client", "packet", "units"]),
        (
            "sim",
            &[
                "acl",
                "admin",
                "codec",
                "connection",
                "replica-core",
                "broker",
                "fuzz-support",
                "link",
                "packet",
            ],
        ),
        ("fuzz-support", &["sparkplug", "acl", "connection", "broker", "packet", "websocket"]),
        ("tests", &["host"]),
        ("bench", &["client", "packet", "text-file", "units"]),
    ];
    let mut faults = Vec::new();
    let mut seen = BTreeSet::new();
    for (path, text) in sources("Cargo.toml")? {
        let name = path.trim_end_matches("/Cargo.toml").rsplit('/').next().unwrap_or_default().to_owned();
        let Some((_, edges)) = allowed.iter().find(|(crate_name, _)| *crate_name == name) else {
            // The fuzz targets stand outside the workspace.
            continue;
        };
        seen.insert(name.clone());
        // Dev-dependencies are exempt from the rule.
        let code = text.split("[dev-dependencies]").next().unwrap_or_default();
        for line in code.lines().filter(|line| line.starts_with("quartet-")) {
            let to = line.trim_start_matches("quartet-").split(['.', ' ', '=']).next().unwrap_or_default();
            if !edges.contains(&to) {
                faults.push(format!("{path}: {name} may not depend on {to}"));
            }
        }
    }
    ensure!(seen.len() == allowed.len(), "only {seen:?} were found");
    none(faults)
}

/// The crate groups (folders in `crates/`), from lowest to highest. A crate may depend only on its own group and lower ones.
const GROUPS: [&str; 7] = ["core", "base", "links", "server", "tools", "testing", "quartet"];

#[test]
fn no_crate_depends_on_a_crate_of_a_higher_group() -> Result<()> {
    let manifests = sources("Cargo.toml")?;
    let height = |path: &str| GROUPS.iter().position(|group| path.starts_with(&format!("crates/{group}/")));
    let path_of = |name: &str| {
        manifests.iter().map(|(path, _)| path).find(|path| path.ends_with(&format!("/{name}/Cargo.toml")))
    };
    let mut faults = Vec::new();
    for (path, text) in manifests.iter().filter(|(path, _)| path.starts_with("crates/")) {
        let own = height(path).with_context(|| format!("{path} is in no known group"))?;
        let manifest: toml::Table = text.parse()?;
        let used = manifest.get("dependencies").and_then(toml::Value::as_table).into_iter().flatten();
        for other in used.filter_map(|(name, _)| path_of(name.strip_prefix("quartet-")?)) {
            if height(other).is_none_or(|other| other > own) {
                faults.push(format!("{path} may not depend on {other}, whose group stands above it"));
            }
        }
    }
    none(faults)
}

/// The pure crates cannot reach clocks, sockets, threads or random maps.
#[test]
fn the_core_crates_are_no_std() -> Result<()> {
    let mut faults = Vec::new();
    for name in ["packet", "acl", "broker", "codec", "connection", "replica-core"] {
        let path = root().join("crates/core").join(name).join("src/lib.rs");
        let text = fs::read_to_string(&path).with_context(|| format!("reading {}", path.display()))?;
        if !["#![no_std]", "#![cfg_attr(not(test), no_std)]"].iter().any(|line| text.contains(line)) {
            faults.push(format!("crates/core/{name}/src/lib.rs: no `#![no_std]`"));
        }
    }
    none(faults)
}

/// Every id of an MQTT normative statement that is cited in the code must be in `statement-ids.txt`.
#[test]
fn every_cited_mqtt_statement_id_exists_in_the_standard() -> Result<()> {
    let list = fs::read_to_string(quartet_tests::package().join("tidy/statement-ids.txt"))?;
    let known: BTreeSet<&str> = list.lines().filter(|line| !line.starts_with('#')).collect();
    let mut faults = Vec::new();
    let mut cited = 0;
    for (path, text) in sources(".rs")? {
        for (number, line) in text.lines().enumerate() {
            for id in citations(line) {
                cited += 1;
                if !known.contains(id) {
                    faults.push(format!("{path}:{}: [{id}] is no statement of the standard", number + 1));
                }
            }
        }
    }
    ensure!(cited > 0, "no citation was found at all");
    none(faults)
}

/// Returns the MQTT statement ids cited in `line`: bracketed text that begins with `MQTT-` or `MQTT3-` and a digit.
fn citations(line: &str) -> impl Iterator<Item = &str> {
    line.split('[').skip(1).filter_map(|rest| {
        let id = rest.split(']').next()?;
        let number = id.strip_prefix("MQTT-").or_else(|| id.strip_prefix("MQTT3-"))?;
        number.starts_with(|first: char| first.is_ascii_digit()).then_some(id)
    })
}

#[test]
fn citation_parser_finds_statement_ids_and_ignores_other_brackets() {
    let line = "as [MQTT-4.3.3-2] says, and `[MQTT3-2.3.1-4]`, not [MQTT-…] or [other]";
    assert_eq!(citations(line).collect::<Vec<_>>(), ["MQTT-4.3.3-2", "MQTT3-2.3.1-4"]);
}

/// Nothing is left for later in the code, and no test is switched off.
#[test]
fn sources_have_no_todo_markers_or_ignored_tests() -> Result<()> {
    // Each forbidden marker is split in two, so that this file does not match itself.
    let words = [
        ["FIX", "ME"],
        ["XX", "X "],
        ["todo", "!("],
        ["unimplemented", "!("],
        ["#[ig", "nore"],
        ["TO", "DO:"],
    ];
    let words: Vec<String> = words.iter().map(|halves| halves.concat()).collect();
    let mut faults = Vec::new();
    for (path, text) in sources(".rs")? {
        for (number, line) in text.lines().enumerate() {
            faults.extend(
                words
                    .iter()
                    .filter(|word| line.contains(word.as_str()))
                    .map(|word| format!("{path}:{}: {word}", number + 1)),
            );
        }
    }
    none(faults)
}

/// Every test that the list of hostile inputs in `fuzz/README.md` refers to must exist.
#[test]
fn every_test_named_in_the_fuzz_readme_exists() -> Result<()> {
    let list = fs::read_to_string(root().join("fuzz/README.md")).context("reading the list")?;
    let named: Vec<&str> = list.split('`').filter(|words| words.contains(".rs::")).collect();
    ensure!(named.len() > 20, "only {named:?} are named");
    let mut faults = Vec::new();
    for name in named {
        let (path, test) = name.split_once("::").unwrap_or_default();
        let text = fs::read_to_string(root().join(path)).unwrap_or_default();
        if !text.contains(&format!("fn {test}(")) {
            faults.push(format!("fuzz/README.md: no {name}"));
        }
    }
    none(faults)
}

/// Cargo's `autotests` is off, so a test file would never run unless it is declared as a module or a test target.
#[test]
fn every_test_file_is_declared_as_a_module_or_a_test_target() -> Result<()> {
    let mut faults = Vec::new();
    for (path, _) in sources(".rs")?.into_iter().filter(|(path, _)| path.starts_with("tests/")) {
        let module = ["/mod.rs", "/main.rs", ".rs"].iter().find_map(|ending| path.strip_suffix(ending));
        let (parent, name) = module.and_then(|module| module.rsplit_once('/')).unwrap_or_default();
        let lists = [
            "/mod.rs",
            "/main.rs",
            "/lib.rs",
            ".rs",
            "/cluster.rs",
            "/Cargo.toml",
            "/../crates/quartet/Cargo.toml",
            "/../../crates/quartet/Cargo.toml",
        ];
        let lists: String = lists
            .iter()
            .flat_map(|list| fs::read_to_string(root().join(format!("{parent}{list}"))))
            .collect();
        let lines = [format!("mod {name};"), format!("name = \"{name}\""), format!("path = \"{name}/")];
        let is_target = fs::read_to_string(root().join("crates/quartet/Cargo.toml"))?
            .contains(&format!("\"../../{path}\""));
        if name != "lib" && !is_target && !lines.iter().any(|line| lists.contains(line)) {
            faults.push(format!("{path} is no module of {parent}"));
        }
    }
    none(faults)
}

/// Each integration test binary is compiled and linked separately, so a crate gets only one. Its other test files must be modules of that
/// binary, or they would never run.
#[test]
fn a_crate_has_one_integration_test_program() -> Result<()> {
    /// The test binaries that may stay separate. `make test` skips them, because they need external programs or privileges.
    const OF_TEST_ALL: [&str; 3] = ["disk_full", "judge", "emqx"];
    let files = sources(".rs")?;
    let text_of = |wanted: String| files.iter().find(|(path, _)| *path == wanted).map(|(_, text)| text);
    let mut faults = Vec::new();
    for (path, _) in files.iter().filter(|(path, _)| path.starts_with("crates/") && !path.contains("/src/")) {
        let Some((package, rest)) = path.split_once("/tests/") else { continue };
        let program = rest.split(['/', '.']).next().unwrap_or_default();
        if !package.ends_with(&format!("/{program}")) && !OF_TEST_ALL.contains(&program) {
            faults.push(format!("{path}: make it a module of the crate's one test program"));
        }
        let module = ["/mod.rs", ".rs"].iter().find_map(|ending| path.strip_suffix(ending));
        let (parent, name) = module.and_then(|module| module.rsplit_once('/')).unwrap_or_default();
        let mut lists =
            ["/main.rs", "/mod.rs", ".rs"].iter().filter_map(|list| text_of(format!("{parent}{list}")));
        let is_program = name == "main" || parent.ends_with("/tests");
        if !is_program && !lists.any(|list| list.contains(&format!("mod {name};"))) {
            faults.push(format!("{path} is no module of {parent}"));
        }
    }
    none(faults)
}

/// `scripts/test-all.sh` must name every test binary that `cargo test` skips, or that binary would never run.
#[test]
fn make_test_all_runs_what_cargo_test_leaves_out() -> Result<()> {
    let script = fs::read_to_string(root().join("scripts/test-all.sh"))?;
    let named: BTreeSet<&str> =
        script.split("--test ").skip(1).filter_map(|rest| rest.split([' ', ')', '\n']).next()).collect();
    let mut left_out = Vec::new();
    for (_, text) in sources("Cargo.toml")? {
        let manifest: toml::Table = text.parse()?;
        let programs = manifest.get("test").and_then(toml::Value::as_array).into_iter().flatten();
        let optional = programs
            .filter(|program| ["test", "required-features"].iter().any(|key| program.get(key).is_some()));
        left_out.extend(optional.filter_map(|program| program["name"].as_str().map(str::to_owned)));
    }
    ensure!(left_out.len() > 1, "only {left_out:?} were found");
    left_out.retain(|name| !named.contains(name.as_str()));
    none(
        left_out
            .iter()
            .map(|name| format!("scripts/test-all.sh does not run the test program {name}"))
            .collect(),
    )
}

/// The Docker build context must include every script that `.cargo/config.toml` names. No test runs the Dockerfile's compile stage, so only
/// users would notice a missing one.
#[test]
fn docker_build_context_includes_every_script_that_cargo_calls() -> Result<()> {
    let config = fs::read_to_string(root().join(".cargo/config.toml"))?;
    let copied = fs::read_to_string(root().join("deploy/docker/Dockerfile.dockerignore"))?;
    let scripts: Vec<&str> = config.split('"').filter(|value| value.starts_with("scripts/")).collect();
    ensure!(!scripts.is_empty(), "cargo's configuration names no script");
    let missing = scripts.iter().filter(|script| !copied.lines().any(|line| line == format!("!{script}")));
    none(missing.map(|script| format!("deploy/docker/Dockerfile.dockerignore leaves out {script}")).collect())
}

/// Checks each mention of a subcommand against docs/commands.md, which is generated from the binary and so lists them all.
#[test]
fn every_subcommand_mentioned_in_docs_or_error_messages_exists() -> Result<()> {
    /// After these strings, "quartet" names the system user, the release or the product, and does not start a command.
    const BEFORE_A_NAME: [&str; 6] = [" a ", " of ", "-u ", "install ", "upgrade ", "-"];
    /// Words that can follow "quartet" in ordinary prose, and must not be taken for subcommands.
    const PROSE: [&str; 6] = ["version", "authority", "did", "and", "shows", "lists"];
    let reference = fs::read_to_string(root().join("docs/commands.md"))?;
    let headings = reference
        .lines()
        .filter_map(|line| line.strip_prefix("##")?.split_once("`quartet ")?.1.strip_suffix('`'));
    let commands: Vec<Vec<&str>> = headings.map(|command| command.split(' ').collect()).collect();
    let mut texts = vec![("README.md".to_owned(), fs::read_to_string(root().join("README.md"))?)];
    for (directory, ending) in [("docs", ".md"), ("deploy", ".md"), ("crates", ".rs"), ("crates", ".js")] {
        collect(&root().join(directory), ending, &mut texts)?;
    }
    let mut faults = Vec::new();
    for (path, text) in &texts {
        for (at, name) in text.match_indices("quartet ") {
            let (before, after) = (&text[..at], &text[at + name.len()..]);
            let after = after
                .split(|letter: char| !letter.is_ascii_lowercase() && !" -".contains(letter))
                .next()
                .unwrap_or_default();
            let is_word = |word: &&str| word.starts_with(char::is_alphabetic) && !PROSE.contains(word);
            let typed: Vec<&str> = after.split(' ').take_while(is_word).collect();
            let is_name =
                before.ends_with(['/', '.', '_']) || BEFORE_A_NAME.iter().any(|word| before.ends_with(word));
            let is_group = |command: &[&str]| {
                commands.iter().any(|other| other.len() > command.len() && other.starts_with(command))
            };
            let fits = |command: &Vec<&str>| {
                command.starts_with(&typed) || typed.starts_with(command) && !is_group(command)
            };
            if !is_name && !commands.iter().any(fits) {
                faults.push(format!("{path}: there is no `quartet {}`", typed.join(" ")));
            }
        }
    }
    none(faults)
}

/// Git for Windows checks text out with CRLF unless told otherwise, and no script runs then. A source archive has no Git.
#[test]
fn git_checks_no_file_out_with_crlf() -> Result<()> {
    if !root().join(".git").exists() {
        return Ok(());
    }
    let listed =
        std::process::Command::new("git").args(["ls-files", "--eol"]).current_dir(root()).output()?;
    let listed = String::from_utf8_lossy(&listed.stdout);
    let is_safe = |line: &&str| line.contains("eol=lf") || line.contains("-text");
    none(
        listed
            .lines()
            .filter(|line| !is_safe(line))
            .map(|line| format!("{line}: see .gitattributes"))
            .collect(),
    )
}
