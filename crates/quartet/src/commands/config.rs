//! The subcommands of `quartet config`, which check and print a node's configuration, and list all its keys.

use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Args, Subcommand};
use quartet_configuration::reference::{self, Key, Markdown};
use quartet_configuration::{Config, Overrides};

use super::config_file::ConfigFile;
use super::{ownership, style};

/// Check or print a node's configuration.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Check whether a node would start with this configuration
    ///
    /// Every error is one line: file:line:column, key, what is wrong, and what to write. Exit codes: 0 it would start; 1 it would not.
    Check(Arguments),
    /// Print all settings of a node, defaults included, and where each comes from
    ///
    /// The output is a configuration file too.
    #[command(alias = "show")]
    Print(Arguments),
    /// Print all configuration keys: meaning, default, environment variable, and when a change takes effect
    Reference {
        /// Print Markdown, as in docs/configuration.md
        #[arg(long, conflicts_with = "json")]
        markdown: bool,
        /// Print JSON, one object for each key
        #[arg(long)]
        json: bool,
    },
}

/// A configuration file, and settings that override it.
#[derive(Args, Debug)]
pub(crate) struct Arguments {
    /// The same as --config FILE
    #[arg(value_name = "FILE", conflicts_with = "config")]
    file: Option<PathBuf>,

    #[command(flatten)]
    config: ConfigFile,

    /// Override a setting of the file and the environment, such as limits.receive_maximum=100
    #[arg(long, value_name = "SECTION.KEY=VALUE")]
    set: Vec<String>,
}

pub(crate) fn run(command: Command) -> anyhow::Result<ExitCode> {
    let mut out = anstream::stdout().lock();
    match command {
        Command::Check(arguments) => {
            let (config, path) = (arguments.load()?, arguments.path()?);
            config.check_files()?;
            for warning in config.warnings() {
                writeln!(out, "warning: {warning}")?;
            }
            // Check again as the owner of the data directory. A failure is only a warning, because deployment tools validate a file as root
            // before they set its owner and move it into place.
            if ownership::become_owner(&config.node.data_dir).unwrap_or(false)
                && let Err(faults) = arguments.load().and_then(|config| Ok(config.check_files()?))
            {
                let user = ownership::this_user();
                for fault in faults.to_string().lines() {
                    writeln!(out, "warning: as {user}, who owns node.data_dir, it would not start: {fault}")?;
                }
                return Ok(ExitCode::SUCCESS);
            }
            writeln!(out, "{}: {} would start", path.display(), config.node.name)?;
        }
        Command::Print(arguments) => write!(out, "{}", arguments.load()?)?,
        Command::Reference { markdown: true, .. } => write!(out, "{}", Markdown(&reference::keys()))?,
        Command::Reference { json: true, .. } => {
            let keys: Vec<serde_json::Value> = reference::keys().iter().map(json).collect();
            writeln!(out, "{}", serde_json::to_string_pretty(&keys)?)?;
        }
        Command::Reference { .. } => print_text(&mut out)?,
    }
    Ok(ExitCode::SUCCESS)
}

impl Arguments {
    fn path(&self) -> anyhow::Result<PathBuf> {
        self.file.clone().map_or_else(|| self.config.path(), Ok)
    }

    fn load(&self) -> anyhow::Result<Config> {
        Ok(Config::load(&self.path()?, Overrides::of_process(&self.set))?)
    }
}

/// Prints the keys by section, each with its default and, below, its description.
fn print_text(out: &mut impl Write) -> std::io::Result<()> {
    let mut section = String::new();
    for key in reference::keys() {
        if key.section != section {
            let gap = if section.is_empty() { "" } else { "\n" };
            writeln!(out, "{gap}{}{}{:#}", style::STRONG, key.header(), style::STRONG)?;
            section.clone_from(&key.section);
        }
        match (&key.default, key.required) {
            (Some(toml), false) => writeln!(out, "{} = {toml}", key.name)?,
            (None, false) => writeln!(out, "# {} = …", key.name)?,
            (_, true) => writeln!(out, "{} = …    # must be written", key.name)?,
        }
        writeln!(out, "    {}", key.text)?;
        let faint = style::FAINT;
        writeln!(out, "    {faint}{}; {}; {}{faint:#}", key.expected, key.environment(), key.applies)?;
    }
    Ok(())
}

fn json(key: &Key) -> serde_json::Value {
    serde_json::json!({
        "section": key.section.trim_end_matches(".0"),
        "key": key.name,
        "default": key.default,
        "required": key.required,
        "expected": key.expected,
        "environment": key.environment(),
        "takes_effect": key.applies.to_string(),
        "text": key.text,
    })
}
