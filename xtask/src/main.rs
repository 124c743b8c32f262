//! The developer verbs of `cargo balsa`: tests, benchmarks and packages. None of this is in the shipped program.
//!
//! `xtask/start` builds this program together with `balsa`, and runs it.

#![forbid(unsafe_code)]

mod bench;
mod build;
mod front_end;
mod notices;
mod package;
mod peers;
mod program;
mod test;

use std::process::ExitCode;

use clap::Parser;

/// Test, measure and package this checkout.
#[derive(Parser)]
#[command(name = "cargo balsa", bin_name = "cargo balsa")]
enum Verb {
    /// Run the test suites.
    Test(Box<test::Options>),
    /// Run benchmarks and print JSON lines; an etcd on PATH is measured for comparison.
    Bench(Box<bench::Options>),
    /// Build the .tar.gz and .deb packages and their checksums.
    Package(package::Options),
    /// A check of `test`, which runs each in a process of its own.
    #[command(hide = true)]
    Check {
        #[arg(value_enum)]
        check: test::Check,
    },
}

fn main() -> ExitCode {
    let result = match Verb::parse() {
        Verb::Test(options) => test::test(&options),
        Verb::Bench(options) => bench::bench(&options),
        Verb::Package(options) => package::package(&options),
        Verb::Check { check } => check.run(),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("cargo balsa: {error:#}");
            ExitCode::FAILURE
        }
    }
}
