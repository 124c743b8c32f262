//! `balsa`: the command that people use, and every service of a cluster in the same program.
//!
//! The command decides nothing about pods; it prepares, starts, stops and looks. Each verb is one module.

#![forbid(unsafe_code)]

mod at;
mod chaos;
mod checkout;
mod dev;
mod diff;
#[cfg(test)]
mod flags_page;
mod list;
mod services;
mod status;
mod story;
mod up;
mod why;

use std::process::ExitCode;

use balsa_cluster::{command, down, leftovers, pki};
use clap::{CommandFactory as _, FromArgMatches as _, Parser, Subcommand};

/// Many small, short-lived allocations on many threads are what the services spend their time on.
#[global_allocator]
static ALLOCATOR: balsa_process::allocator::Allocator = balsa_process::allocator::Allocator;

/// A light Kubernetes on a Raft: start, inspect, fault-test and stop a cluster on this machine.
#[derive(Parser)]
#[command(version)]
struct Arguments {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand)]
enum Verb {
    /// Create a cluster, start it as its record has it, or change it; wait until it is ready.
    Up(up::Options),
    /// Stop the cluster; its data is kept unless --wipe is given.
    Down(down::Options),
    /// List the clusters of this machine.
    List,
    /// Show the status of stores, API servers, leaders, nodes and pods; exit with 1 if the cluster is not sound.
    Status(status::Options),
    /// Explain a pod's placement, or why it is pending or failing, and suggest a fix.
    Why(why::Options),
    /// Show the timeline of a pod or another object, even a deleted one.
    Story(story::Options),
    /// Run a command against a past state of the cluster: `at -10m -- kubectl get pods`.
    At(at::Options),
    /// List the objects created, changed and deleted between two times: `diff -10m now`.
    Diff(diff::Options),
    /// Inject faults for a minute under a recording workload, then check the cluster's promises: PASS, FAIL or UNKNOWN.
    #[command(mut_args = chaos::layout_flag)]
    Chaos(chaos::Chaos),
    /// Inject one fault, which ends by itself: `fault pause store:leader --for 10s`.
    #[command(mut_args = chaos::layout_flag)]
    Fault(chaos::Fault),
    /// Run a whole cluster in one process.
    Dev(dev::Options),
    /// Coursework: eight labs on distributed systems, with a grader.
    Lab(balsa_labs::Options),
    /// Check a cluster's record, and make its certificates and kubeconfig. For `docker compose up`.
    #[command(hide = true)]
    Certificates(pki::Options),
    /// Remove what a cluster leaves on the machine. Called by `down`, as root.
    #[command(hide = true)]
    CleanUp(leftovers::Options),
    /// Hold one fault and heal it. Started by `chaos` and `fault`.
    #[command(hide = true)]
    Inject(balsa_chaos::inject::Options),
}

fn main() -> ExitCode {
    if let Some((service, arguments)) = services::called(std::env::args_os().collect()) {
        return match (service.main)(arguments) {
            Ok(()) => ExitCode::SUCCESS,
            Err(error) => {
                eprintln!("Error: {error:?}");
                ExitCode::FAILURE
            }
        };
    }
    if let Err(error) = checkout::delegate(std::env::args_os().skip(1).collect()) {
        eprintln!("{}: {error:#}", command());
        return ExitCode::FAILURE;
    }
    let more = format!("{}{}", services::HELP, checkout::help());
    let matches = Arguments::command().name(command()).bin_name(command()).after_help(more).get_matches();
    let arguments = Arguments::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
    let result = match arguments.verb {
        Verb::Up(options) => up::up(&options),
        Verb::Down(options) => down::down(&options),
        Verb::List => list::list(),
        Verb::Status(options) => status::status(&options),
        Verb::Why(options) => why::why(&options),
        Verb::Story(options) => story::story(&options),
        Verb::At(options) => at::at(&options),
        Verb::Diff(options) => diff::diff(&options),
        Verb::Chaos(options) => return chaos::chaos(&options),
        Verb::Fault(options) => chaos::fault(&options),
        Verb::Inject(options) => balsa_chaos::inject::inject(&options),
        Verb::Dev(options) => dev::dev(&options),
        Verb::Lab(options) => return balsa_labs::run(&options),
        Verb::Certificates(options) => pki::certificates(&options),
        Verb::CleanUp(options) => leftovers::clean_up(&options),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{}: {error:#}", command());
            ExitCode::FAILURE
        }
    }
}
