//! `why`: prints the diagnosis of an object, of a path to it, or of a whole namespace or cluster.

use std::process::ExitCode;

use anyhow::{Result, anyhow, bail};
use balsa_cluster::connect::access::Access;
use balsa_cluster::connect::failures::Failure;
use balsa_cluster::definition::layout::Layout;
use balsa_cluster::state::select::Flags;
use balsa_cluster::support::runtime;
use balsa_explain::name::Named;
use balsa_explain::why::{self, Diagnosis, Survey, Verdict};
use balsa_explain_gather::history::shown;
use balsa_explain_gather::processes::Processes;
use balsa_explain_gather::{Objects, Sources};
use clap::Args;
use serde::Serialize;

use crate::output::Output;

/// The exit code for a problem. 1 is an error, and 2 a wrong command line.
const PROBLEM: u8 = 3;

/// Flags of `why`.
#[derive(Args, Debug, Clone)]
pub struct Options {
    /// A pod or any other object: NAME, NAMESPACE/NAME, KIND/NAME, KIND NAME or NAMESPACE/KIND/NAME. Without it, all problems are listed.
    #[arg(num_args = 1..=2, value_name = "OBJECT")]
    object: Vec<String>,
    /// Namespace of the object [default: default], or of the list [default: all].
    #[arg(short, long)]
    namespace: Option<String>,
    /// List the problems of all namespaces, as without --namespace.
    #[arg(short = 'A', long, conflicts_with_all = ["object", "namespace"])]
    all_namespaces: bool,
    /// Follow a request from this pod or workload to OBJECT, a Service or a pod.
    #[arg(long, value_name = "CLIENT", requires = "object")]
    from: Option<String>,
    /// With --from: the port's number or name [default: the one in the client's spec, or else all].
    #[arg(long, requires = "from")]
    port: Option<String>,
    /// In a list, also show notes and what is in progress.
    #[arg(long, conflicts_with = "object")]
    notes: bool,
    /// Exit with 3 if the object has a problem. A list and --from always do.
    #[arg(long)]
    exit_code: bool,
    /// Output format.
    #[arg(short, long, value_enum, default_value = "text")]
    output: Output,
    /// Explain the state at this time or revision: `-10m`, `14:05`, `rev:2207`.
    #[arg(long, value_name = "WHEN", allow_hyphen_values = true)]
    at: Option<String>,
    #[command(flatten)]
    cluster: Flags,
}

fn not_found(Named { resource, namespace, name }: &Named) -> anyhow::Error {
    let (singular, plural) = (&resource.singular, &resource.plural);
    if resource.is_namespaced {
        anyhow!(
            "{singular} {name} not found in namespace {namespace} (`kubectl get {plural} -A` lists all; -n sets the namespace)"
        )
    } else {
        anyhow!("{singular} {name} not found (`kubectl get {plural}` lists all)")
    }
}

/// A line for each problem in these namespaces, and outside of namespaces.
pub fn problems(layout: &Layout, access: &Access, namespaces: &[String]) -> Result<Vec<String>> {
    let all = runtime::new()?.block_on(async { Sources::open(layout, access, None, Objects::Api).await?.survey("").await })?;
    let is_wanted =
        |finding: &&why::Finding| finding.origin.namespace.is_empty() || namespaces.contains(&finding.origin.namespace);
    Ok(all.problems().filter(is_wanted).map(why::Finding::line).collect())
}

async fn diagnose(options: &Options, sources: &Sources<'_>) -> Result<(Named, Diagnosis)> {
    let mut facts = sources.facts(false).await?;
    let namespace = options.namespace.as_deref().unwrap_or("default");
    let named = facts.catalog.parse(&options.object, namespace)?;
    let Some(from) = &options.from else {
        let diagnosis = sources.run(&mut facts, |facts| why::explain(facts, &named)).await?;
        return diagnosis.map(|diagnosis| (named.clone(), diagnosis)).ok_or_else(|| not_found(&named));
    };
    if !matches!(named.resource.id.as_str(), "Service" | "Pod") {
        bail!("--from follows a request to a Service or a pod, not to a {}", named.resource.singular);
    }
    let client = facts.catalog.parse(std::slice::from_ref(from), namespace)?;
    let follow = |facts: &balsa_explain::facts::Facts| {
        let client = facts.get(&client.resource.id, &client.namespace, &client.name)?;
        Some(why::follow(facts, client, &named, options.port.as_deref()))
    };
    let diagnosis = sources.run(&mut facts, follow).await?.ok_or_else(|| not_found(&client).context("--from"))?;
    Ok((named, diagnosis))
}

/// `-o json`
#[derive(Serialize)]
struct Answer<'a, T> {
    #[serde(flatten)]
    about_objects: &'a T,
    failing_processes: &'a [Failure],
}

/// Returns whether it has a problem.
fn print_survey(options: &Options, mut survey: Survey, processes: &Processes) -> Result<bool> {
    processes.add_to_survey(&mut survey);
    let answer = Answer { about_objects: &survey, failing_processes: &processes.failures };
    options.output.print(&answer, |_| survey.text(options.notes) + &processes.text())?;
    Ok(survey.problems().next().is_some())
}

/// Fails with `error`, after printing the processes that may be its cause.
fn fail(options: &Options, error: anyhow::Error, processes: &Processes) -> Result<bool> {
    if !processes.findings.is_empty() {
        let not_checked = vec![format!("objects ({error})")];
        let empty = Survey { namespace: String::new(), findings: Vec::new(), checked: Default::default(), not_checked };
        print_survey(options, empty, processes)?;
    } else if let Some(reason) = &processes.not_checked {
        bail!("{error:#}; the processes were not checked: {reason}");
    }
    Err(error)
}

/// Whether the exit code is to say that there is a problem.
async fn run(options: &Options, layout: &Layout, access: &Access) -> Result<bool> {
    let sources = Sources::open(layout, access, options.at.as_deref(), Objects::Api).await?;
    if let Some(moment) = sources.moment() {
        eprintln!("{} as it was at {}", layout.cluster, shown(&moment));
    }
    // The history has no record of processes.
    let processes = async { if options.at.is_some() { Processes::default() } else { Processes::check(layout, access).await } };
    if options.object.is_empty() {
        return match tokio::join!(sources.survey(options.namespace.as_deref().unwrap_or_default()), processes) {
            (Ok(survey), processes) => print_survey(options, survey, &processes),
            (Err(error), processes) => fail(options, error, &processes),
        };
    }
    let (diagnosed, processes) = tokio::join!(diagnose(options, &sources), processes);
    let (named, mut diagnosis) = match diagnosed {
        Ok(diagnosed) => diagnosed,
        Err(error) => return fail(options, error, &processes),
    };
    processes.add_to_diagnosis(&mut diagnosis);
    options.output.print(&Answer { about_objects: &diagnosis, failing_processes: &processes.failures }, |_| diagnosis.text())?;
    if diagnosis.verdict == Verdict::NotFound {
        let story = format!("{} story {} {}", balsa_cluster::command(), diagnosis.object.kind, named.path());
        bail!("{}; `{story}` shows its history", not_found(&named));
    }
    Ok(diagnosis.verdict.needs_attention() && (options.exit_code || options.from.is_some()))
}

pub fn why(options: &Options) -> Result<ExitCode> {
    let layout = &options.cluster.find()?;
    let has_problem = runtime::new()?.block_on(run(options, layout, &Access::open(layout)?))?;
    Ok(if has_problem { ExitCode::from(PROBLEM) } else { ExitCode::SUCCESS })
}
