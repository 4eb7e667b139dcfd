//! The flags that define a link.

use anyhow::anyhow;
use clap::builder::{TypedValueParser, ValueParser};
use clap::error::ErrorKind;
use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches};
use quartet_link::options::{Input, LinkOption, OPTIONS};
use quartet_link::{LinkDefinition, LinkPlan};
use quartet_units::parse_duration;
use serde_json::{Map, Value};

#[derive(Debug)]
pub(super) struct DefinitionFlags(LinkDefinition);

impl Args for DefinitionFlags {
    fn augment_args(command: Command) -> Command {
        command.args(OPTIONS.iter().filter_map(argument))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for DefinitionFlags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let fields =
            OPTIONS.iter().filter_map(|option| Some((option.key.to_owned(), given(option, matches)?)));
        let definition = serde_json::from_value(Map::from_iter(fields).into());
        definition.map(Self).map_err(|error| clap::Error::raw(ErrorKind::InvalidValue, error))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

fn argument(option: &LinkOption) -> Option<Arg> {
    let argument = Arg::new(option.flag?).long(option.flag?).help(option.help).help_heading(option.heading);
    let parser = match option.input {
        Input::Switch => return Some(argument.action(ArgAction::SetTrue)),
        Input::Text | Input::Signed | Input::Code | Input::Choice(_) | Input::List => ValueParser::string(),
        Input::Number(most) => clap::value_parser!(u32).range(0..=i64::from(most)).into(),
        Input::Milliseconds => parse_duration.map(|span| format!("{}ms", span.as_millis())).into(),
        Input::Seconds => parse_duration.map(|span| format!("{}s", span.as_millis().div_ceil(1000))).into(),
    };
    Some(
        argument
            .value_name(option.value_name)
            .value_parser(parser)
            .allow_hyphen_values(option.input == Input::Signed)
            .action(if option.input == Input::List { ArgAction::Append } else { ArgAction::Set }),
    )
}

fn given(option: &LinkOption, matches: &ArgMatches) -> Option<Value> {
    let flag = option.flag?;
    Some(match option.input {
        Input::Switch => matches.get_flag(flag).into(),
        Input::List => matches.get_many::<String>(flag)?.cloned().collect(),
        Input::Number(_) => (*matches.get_one::<u32>(flag)?).into(),
        Input::Text
        | Input::Signed
        | Input::Code
        | Input::Choice(_)
        | Input::Milliseconds
        | Input::Seconds => matches.get_one::<String>(flag)?.clone().into(),
    })
}

impl DefinitionFlags {
    pub(super) fn into_definition(self) -> LinkDefinition {
        self.0
    }

    pub(super) fn checked(self, name: &str) -> anyhow::Result<LinkDefinition> {
        check(name, self.into_definition())
    }
}

/// Checks a definition before it is sent to a node, so that a password in the URL does not leave this machine.
pub(super) fn check(name: &str, definition: LinkDefinition) -> anyhow::Result<LinkDefinition> {
    let plan = LinkDefinition::from_json(&definition.to_json()).and_then(|read| LinkPlan::new(name, read));
    plan.map(|plan| plan.definition).map_err(|why| anyhow!(why))
}
