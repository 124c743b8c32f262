//! Every verb about a cluster accepts the flags of `up`, because scripts pass one set to all. The other verbs show only those that
//! select the cluster, and warn of the rest.

use balsa_cluster::definition::settings::Settings;
use balsa_cluster::disk::folder::Content;
use balsa_cluster::state::select::{self, Flags};
use balsa_terminal::warning;
use clap::builder::ValueParser;
use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Args as _, Command, FromArgMatches as _};

use crate::chaos::is_forwarded_port;

/// A flag by which the verbs that take [`Flags`] are recognised.
const MARKER: &str = "api_port";

fn of_up() -> &'static [Arg] {
    static FLAGS: std::sync::OnceLock<Vec<Arg>> = std::sync::OnceLock::new();
    FLAGS.get_or_init(|| Flags::augment_args(Command::new("up")).get_arguments().cloned().collect())
}

/// The help of a flag that selects the cluster.
fn selection_help(flag: &Arg) -> Option<&'static str> {
    match flag.get_id().as_str() {
        "cluster" => Some("Name of the cluster [default: balsa]"),
        "state" => Some("Select the cluster by its folder"),
        "config" => Some("Select the cluster by a file for `up --config`"),
        _ => None,
    }
}

/// Adapts these flags to a verb and its sub-verbs.
pub fn adapt(verb: Command) -> Command {
    let name = verb.get_name().to_owned();
    if name == "up" || verb.is_hide_set() || verb.get_arguments().all(|flag| flag.get_id() != MARKER) {
        return verb.mut_subcommands(adapt);
    }
    verb.mut_args(|flag| match (name.as_str(), flag.get_id().as_str()) {
        ("why", "port") => Arg::new("port")
            .long("port")
            .value_name("PORT")
            .action(clap::ArgAction::Set)
            .value_parser(ValueParser::string())
            .requires("from")
            .help("With --from: the port's number or name [default: the one in the client's spec, or else all]"),
        ("fault", "port") => flag
            .global(true)
            .value_name("PORTS")
            .long_help(None)
            .help("Limit a network fault to these TCP and UDP ports, on either side: 5432, 80,443, 8000-8100"),
        (_, id) if of_up().iter().all(|known| known.get_id() != id) => flag,
        _ => match selection_help(&flag) {
            Some(help) => flag.global(true).long_help(None).help(help),
            None => flag.global(true).hide(true),
        },
    })
}

/// The names of the verb and its sub-verbs, and the flags of the last.
fn innermost(mut matches: &ArgMatches) -> (String, &ArgMatches) {
    let mut path = Vec::new();
    while let Some((name, inner)) = matches.subcommand() {
        path.push(name);
        matches = inner;
    }
    (path.join(" "), matches)
}

/// The flags of `up` that were typed, and that the verb ignores if the cluster has a record.
pub fn unused(matches: &ArgMatches) -> Vec<&'static str> {
    let (verb, matches) = innermost(matches);
    let has_forwarded_port = || matches.get_many::<String>("port").into_iter().flatten().any(|port| is_forwarded_port(port));
    let is_used = |flag: &Arg| match (verb.as_str(), flag.get_id().as_str()) {
        ("up" | "snapshot restore" | "snapshot undo", _) | ("why", "port") | ("leave", "node_name") => true,
        ("chaos list" | "chaos check", _) => false,
        ("fault" | "fault list" | "fault heal", "port") => !has_forwarded_port(),
        _ => selection_help(flag).is_some(),
    };
    let is_typed = |flag: &Arg| {
        matches.ids().any(|id| id == flag.get_id())
            && matches.value_source(flag.get_id().as_str()) == Some(ValueSource::CommandLine)
    };
    let unused = Vec::from_iter(of_up().iter().filter(|flag| is_typed(flag) && !is_used(flag)).filter_map(Arg::get_long));
    if unused.is_empty() || takes_flags_of_up(&verb) { unused } else { Vec::new() }
}

/// Verbs such as `dev` have flags of their own with the same names.
fn takes_flags_of_up(verb: &str) -> bool {
    let root = super::verbs("balsa");
    let path = verb.split(' ').scan(&root, |command, word| {
        *command = command.find_subcommand(word)?;
        Some(*command)
    });
    path.flat_map(Command::get_arguments).any(|flag| flag.get_id() == MARKER && flag.is_hide_set())
}

/// Under `dev`, and for a cluster of the first release, the flags stand in for the record.
fn lacks_record(matches: &ArgMatches) -> anyhow::Result<bool> {
    // Without --config, which may be standard input.
    let (_, folder) = select::select(&Settings::from_arg_matches(matches)?, &[], false)?;
    Ok(match select::content(&folder)? {
        Content::Cluster(saved) => !saved.has_record,
        other => other == Content::Dev,
    })
}

pub fn warn(matches: &ArgMatches) {
    let unused = unused(matches);
    let (verb, matches) = innermost(matches);
    // The verb itself reports a cluster that cannot be found.
    if !unused.is_empty() && !lacks_record(matches).unwrap_or(false) {
        warning!("flags of `up` have no effect on `{verb}`: --{}", unused.join(", --"));
    }
    if verb == "up" && matches.value_source("profile") == Some(ValueSource::CommandLine) && balsa_cluster::command() == "balsa" {
        warning!("--profile has no effect: it is for `cargo balsa up`");
    }
}
