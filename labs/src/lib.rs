//! Labs on distributed systems (docs/course/): the command line, and the verbs that need no module of their own.
//!
//! A student's program is a set of pure functions (`program`). A world (`worlds`) calls them while a seed chooses what happens
//! (`sim`); `case` shrinks a failure and finds the answer behind it; `grade` turns that into points.

mod case;
mod catalog;
mod class;
mod cluster;
mod copy;
mod course;
mod csv;
mod debug;
mod finale;
mod folder;
mod grade;
mod handins;
mod outside;
mod page;
mod program;
mod project;
mod report;
mod results;
mod sandbox;
mod session;
mod sessions;
mod sim;
mod solutions;
mod steps;
mod submission;
mod target;
mod terminal;
mod worlds;
mod wrong;

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context as _, Result, ensure};
use balsa_terminal::{Line, Output, Style, print_data};
use clap::{Args, Subcommand};

use catalog::Language;
use course::Course;
use results::Outcome;
use submission::Submission;
use target::Work;
use terminal::{command, flag, printable, say, show, suggest};

// The arguments of `balsa lab`.
#[derive(Args)]
#[command(after_help = "Exit codes: 0 right, 1 wrong, 2 undecided (the program or the command could not be run).")]
pub struct Options {
    #[command(subcommand)]
    verb: Verb,
    /// The course file [default: balsa-course.yaml in this folder or above, if there is one]
    #[arg(long, global = true, value_name = "FILE")]
    course: Option<PathBuf>,
}

#[derive(Subcommand)]
enum Verb {
    /// List the labs and the time that each takes.
    List {
        /// Output format.
        #[arg(short, long, value_enum, default_value = "text")]
        output: Output,
    },
    /// Create the folder labN with the lab's text and a skeleton.
    Start {
        #[command(flatten)]
        work: Work,
        /// The language of the skeleton.
        #[arg(long, value_enum, default_value = "python")]
        lang: Language,
        /// Write the solution instead of the skeleton.
        #[arg(long)]
        solution: bool,
        /// Write one of five typical wrong solutions, in Python.
        #[arg(long, value_name = "1-5", value_parser = clap::value_parser!(u8).range(1..=5))]
        #[arg(conflicts_with_all = ["solution", "lang"])]
        wrong: Option<u8>,
    },
    /// Run your code against simulated faults and print the verdict.
    Grade(class::Options),
    /// Open the smallest failing case as a page to step through.
    Show(page::Options),
    /// Write the calls of the smallest failing case to a file, to repeat them under your debugger.
    Debug(debug::Options),
    /// Grade your work and pack it into one file to hand in.
    Submit {
        #[command(flatten)]
        work: Work,
        /// Your name or student number, for the file's name.
        #[arg(long, env = if cfg!(windows) { "USERNAME" } else { "USER" }, hide_env_values = true)]
        name: String,
    },
    /// Turn submissions into folders, to read them or to check them for plagiarism.
    Unpack(submission::UnpackOptions),
    /// Run your scheduler (lab 6) or controller (lab 7) on a real cluster.
    Plug(cluster::plug::Options),
    /// Write the files that run the project's service on a real cluster, under `balsa chaos`.
    Finale(finale::Options),
    /// Test any Kubernetes-like cluster chapter by chapter, using kubectl.
    GradeCluster(cluster::grade::Options),
    /// Print the text of a lab, or a guide.
    Text {
        /// A lab's number, course, teachers, protocol or course-file.
        name: String,
    },
}

/// Runs a verb and prints its result or error.
pub fn run(options: &Options) -> ExitCode {
    let outcome = dispatch(options).unwrap_or_else(|error| {
        balsa_terminal::error(command(), printable(&format!("{error:#}")));
        Outcome::Undecided
    });
    ExitCode::from(outcome as u8)
}

fn dispatch(options: &Options) -> Result<Outcome> {
    let course = || Course::load(options.course.as_deref());
    match &options.verb {
        Verb::Grade(options) => return class::grade(options, course()),
        Verb::GradeCluster(options) => return cluster::grade::grade(options),
        Verb::Show(options) => page::show(options, &course()?)?,
        Verb::Debug(options) => debug::debug(options, &course()?)?,
        Verb::Unpack(options) => return submission::unpack(options),
        Verb::Plug(options) => cluster::plug::plug(options, &course()?)?,
        Verb::Finale(options) => finale::write(options)?,
        Verb::Text { name } => drop(print_data(&format!("{}\n", course()?.text(name)?.trim_end()))),
        Verb::List { output: Output::Text } => list(&course()?),
        Verb::List { output: Output::Json } => {
            let one = |lab: &catalog::Lab| serde_json::json!({"number": lab.number, "title": lab.title, "minutes": lab.minutes});
            print_data(&balsa_terminal::json(&Vec::from_iter(course()?.labs.iter().map(one)))?).ok();
        }
        Verb::Start { work, lang, solution, wrong } => start(&course()?, work, *lang, *solution, *wrong)?,
        Verb::Submit { work, name } => {
            let course = course()?;
            let lab = course.lab(work.lab)?;
            let file = Submission::pack(&work.folder(&course)?, lab, name)?;
            // Grading the file, not the folder, shows what the teacher will get.
            let unpacked = Submission::read(&file)?.temporary(lab)?;
            show(grade::grade(lab, unpacked.path(), &grade::Settings::default()).headline());
            say(&format!("Hand in the file {}.", file.display()));
        }
    }
    Ok(Outcome::Right)
}

fn list(course: &Course) {
    if let Some(file) = &course.file {
        say(&format!("{} ({})\n", course.title.as_deref().unwrap_or("A course"), file.display()));
    }
    let width = course.labs.iter().map(|lab| lab.number.to_string().len()).max().unwrap_or(1);
    for lab in &course.labs {
        let line = Style::Bold.of(format!("{:width$}", lab.number)).plain(format!("  {:52}", lab.title));
        show(line.with(Style::Dim, format!("{:>4} min", lab.minutes)));
    }
    if let Some(first) = course.labs.first() {
        let start = format!("{} start {}{} --lang python", command(), first.number, course.flag);
        say("");
        show(Line::from("Begin with: ").with(Style::Command, start).plain("    ").aside("(or rust, go)"));
    }
}

fn start(course: &Course, work: &Work, language: Language, solution: bool, wrong: Option<u8>) -> Result<()> {
    let lab = course.lab(work.lab)?;
    if solution || wrong.is_some() {
        course.allow_solutions()?;
        ensure!(lab.has_solution, "lab {} has no published solution", lab.number);
    }
    lab.kits[language as usize]
        .with_context(|| format!("lab {} has no skeleton {}; choose another --lang", lab.number, language.file()))?;
    let source = match wrong {
        Some(number) => wrong::source(lab, usize::from(number))?,
        None => lab.source(language, solution),
    };
    let path = work.dir.clone().unwrap_or_else(|| lab.folder().into());
    folder::create(&path, lab, language, &source)?;
    let edited = folder::languages(&path).first().map_or(folder::RUN, |language| language.file());
    say(&format!("Lab {}: {} (about {} minutes)", lab.number, lab.title, lab.minutes));
    show(Style::Bold.of("  Read  ").hang().with(Style::Link, path.join(lab.text_file()).display()));
    show(Style::Bold.of("  Edit  ").hang().with(Style::Link, path.join(edited).display()));
    suggest("  Run   ", format!("{} grade {}{}{}", command(), lab.number, flag("--dir", work.dir.as_deref()), course.flag));
    Ok(())
}
