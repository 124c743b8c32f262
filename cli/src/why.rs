//! `why`: prints the diagnosis of an object, of a path to it, or of a whole namespace or cluster.

use std::process::ExitCode;

use anyhow::{Context as _, Result, bail};
use balsa_chaos::menu;
use balsa_cluster::connect::access::Access;
use balsa_cluster::connect::failures::Failure;
use balsa_cluster::definition::layout::Layout;
use balsa_cluster::disk::kubeconfig;
use balsa_cluster::support::runtime;
use balsa_explain::facts::Facts;
use balsa_explain::lookup::{Found, Scope, check_namespace, exists, not_found};
use balsa_explain::name::Named;
use balsa_explain::why::{self, Diagnosis, Survey, Verdict};
use balsa_explain_gather::history::shown;
use balsa_explain_gather::processes::Processes;
use balsa_explain_gather::simulated::Run;
use balsa_explain_gather::{Objects, Sources};
use balsa_terminal::{Style, progress, say, shell_word};
use clap::Args;
use serde::Serialize;

use crate::lookup;
use crate::output::{Output, report};
use crate::source::{Opened, Source};

/// Flags of `why`.
#[derive(Args, Debug, Clone)]
pub struct Options {
    /// A pod or any other object: NAME, NAMESPACE/NAME, KIND/NAME, KIND NAME or NAMESPACE/KIND/NAME. Without it, all problems are listed.
    #[arg(num_args = 1..=2, value_name = "OBJECT")]
    object: Vec<String>,
    /// Namespace of the object [default: that of kubectl's context], or of the list [default: all].
    #[arg(short, long)]
    namespace: Option<String>,
    /// Look in all namespaces.
    #[arg(short = 'A', long, conflicts_with_all = ["from", "namespace"])]
    all_namespaces: bool,
    /// Follow a request from this pod or workload to OBJECT, a Service or a pod.
    #[arg(long, value_name = "CLIENT", requires = "object")]
    from: Option<String>,
    /// It shares its name with a flag of `up`, so `command_line/cluster_flags.rs` defines it.
    #[arg(from_global)]
    port: Option<String>,
    /// In a list, also show notes and what is in progress.
    #[arg(long, conflicts_with = "from")]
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
    source: Source,
}

/// A line for each problem in these namespaces, and outside of namespaces.
pub fn problems(layout: &Layout, access: &Access, namespaces: &[String]) -> Result<Vec<String>> {
    let all = runtime::new()?
        .block_on(async { Sources::open(layout, access, None, Objects::Api, menu::list_active).await?.survey("").await })?;
    let is_wanted =
        |finding: &&why::Finding| finding.origin.namespace.is_empty() || namespaces.contains(&finding.origin.namespace);
    Ok(all.problems().filter(is_wanted).map(why::Finding::line).collect())
}

enum Examined {
    List(Survey),
    /// All that have the name, the most serious first.
    Objects(Vec<(Named, Diagnosis)>),
}

async fn examine(options: &Options, layout: &Layout, sources: &Sources<'_>) -> Result<Examined> {
    if options.object.is_empty() {
        return sources.survey(options.namespace.as_deref().unwrap_or_default()).await.map(Examined::List);
    }
    let scope = &lookup::scope(layout, options.namespace.as_ref(), options.all_namespaces);
    let facts = &mut sources.facts(scope.is_all).await?;
    if let Some(client) = &options.from {
        return Ok(Examined::Objects(vec![follow(options, client, scope, sources, facts).await?]));
    }
    match lookup::find(sources, facts, &options.object, scope, exists).await? {
        Found::Kind(kind) => {
            let namespace = if kind.is_namespaced { scope.chosen() } else { "" };
            sources.run(facts, |facts| check_namespace(facts, namespace)).await??;
            sources.run(facts, |facts| why::survey_of(facts, namespace, Some(&kind))).await.map(Examined::List)
        }
        Found::Objects(all) => {
            let mut answers = Vec::new();
            for named in all {
                let diagnosis =
                    sources.run(facts, |facts| why::explain(facts, &named)).await?.with_context(|| not_found(&named))?;
                answers.push((named, diagnosis));
            }
            answers.sort_by_key(|(_, diagnosis)| diagnosis.verdict as u8);
            Ok(Examined::Objects(answers))
        }
    }
}

/// `--from`
async fn follow(
    options: &Options,
    client: &str,
    scope: &Scope,
    sources: &Sources<'_>,
    facts: &mut Facts,
) -> Result<(Named, Diagnosis)> {
    let is_target = |named: &Named| matches!(named.resource.id.as_str(), "Service" | "Pod");
    let mut target = facts.catalog.parse(&options.object, scope.chosen())?;
    if !is_target(&target) {
        bail!("--from follows a request to a Service or a pod, not to a {}", target.resource.singular);
    }
    // `-n` may be meant for only one of the two names, so it is left out for a name with its own namespace.
    let catalog = facts.catalog.clone();
    let scope_of = |typed: &[String]| {
        let has_namespace = catalog.split(typed).is_ok_and(|words| words.namespace.is_some());
        if has_namespace { Scope { namespace: None, ..scope.clone() } } else { scope.clone() }
    };
    let client = [client.to_owned()];
    // A target that does not exist is a finding, not an error.
    if let Ok(Found::Objects(all)) = lookup::find(sources, facts, &options.object, &scope_of(&options.object), exists).await {
        target = all.into_iter().find(is_target).unwrap_or(target);
    }
    let client = match lookup::find(sources, facts, &client, &scope_of(&client), exists).await.context("--from")? {
        Found::Objects(mut all) => all.remove(0),
        Found::Kind(kind) => bail!("--from takes one object, such as {}/NAME", kind.singular),
    };
    let follow = |facts: &Facts| {
        let client = facts.get(&client.resource.id, &client.namespace, &client.name)?;
        Some(why::follow(facts, client, &target, options.port.as_deref()))
    };
    let diagnosis = sources.run(facts, follow).await?.with_context(|| format!("--from: {}", not_found(&client)))?;
    Ok((target, diagnosis))
}

/// Makes the suggested commands act on this cluster, if kubectl's current context leads elsewhere.
pub fn aim_commands(layout: &Layout, findings: &mut [why::Finding]) {
    if kubeconfig::context_in_use(&kubeconfig::users_files(), layout).is_some() {
        return;
    }
    let file = shell_word(&layout.kubeconfig().to_string_lossy());
    for command in findings.iter_mut().filter_map(|finding| finding.command.as_mut()).filter(|line| line.contains("kubectl ")) {
        *command = format!("(export KUBECONFIG={file}; {command})");
    }
}

/// `-o json`
#[derive(Serialize)]
struct Answer<'a, T> {
    #[serde(flatten)]
    about_objects: &'a T,
    failing_processes: &'a [Failure],
    #[serde(skip_serializing_if = "Vec::is_empty")]
    same_name: Vec<Diagnosis>,
}

/// Returns the exit code.
fn print_survey(options: &Options, survey: Survey, processes: &Processes) -> Result<u8> {
    let survey = survey.with_health(&processes.health);
    let answer = Answer { about_objects: &survey, failing_processes: &processes.failures, same_name: Vec::new() };
    report(options.output, &answer, |_| survey.text(options.notes))?;
    Ok(survey.verdict.exit_code(&survey.findings))
}

/// Fails with `error`, after printing the processes and faults that may be its cause.
fn fail(options: &Options, error: anyhow::Error, processes: &Processes) -> Result<u8> {
    if error.is::<balsa_rest::Error>() || !why::failing_processes(&processes.health).is_empty() {
        print_survey(options, Survey::failed("", "they could not be read"), processes)?;
    }
    Err(error)
}

/// Returns the exit code.
async fn run(options: &Options, opened: &Opened) -> Result<u8> {
    let Opened { layout, access, .. } = opened;
    let at = options.at.as_deref().map(|typed| opened.when(typed));
    let sources = Sources::open(layout, access, at.as_deref(), Objects::Api, menu::list_active).await?;
    if let Some(moment) = sources.moment() {
        say!("{} as it was at {}", layout.cluster, shown(&moment));
    }
    let (examined, processes) = sources.beside_processes(examine(options, layout, &sources)).await;
    let mut others = match examined {
        Ok(Examined::Objects(all)) => all,
        Ok(Examined::List(mut survey)) => {
            aim_commands(layout, &mut survey.findings);
            return print_survey(options, survey, &processes);
        }
        Err(error) => return fail(options, error, &processes),
    };
    others.iter_mut().for_each(|(_, diagnosis)| aim_commands(layout, &mut diagnosis.findings));
    let (named, diagnosis) = others.remove(0);
    let diagnosis = diagnosis.with_health(&processes.health);
    let same_name = Vec::from_iter(others.into_iter().map(|(_, other)| other.with_health(&processes.health)));
    let mut text = diagnosis.text();
    if !same_name.is_empty() {
        text.paragraph(Style::Bold.of("Other objects with this name:"));
        same_name.iter().for_each(|other| text.append(other.headline()));
    }
    report(options.output, &Answer { about_objects: &diagnosis, failing_processes: &processes.failures, same_name }, |_| text)?;
    if diagnosis.verdict == Verdict::NotFound {
        let story = format!("{} story {} {}", balsa_cluster::command(), diagnosis.object.kind, shell_word(&named.path()));
        bail!("{}; `{story}{}` shows its history", not_found(&named), options.source.run_flag());
    }
    Ok(if options.exit_code || options.from.is_some() { diagnosis.verdict.exit_code(&diagnosis.findings) } else { 0 })
}

pub fn why(options: &Options) -> Result<ExitCode> {
    let _activity = progress::begin("checking objects, logs and processes");
    let opened = options.source.open()?;
    let code = runtime::new()?.block_on(run(options, &opened))?;
    let failures = Run::of(&opened.layout).map(|run| run.failures).unwrap_or_default();
    for failure in &failures {
        balsa_terminal::warning!("this run has failed the check that {failure}");
    }
    let is_of_whole_run = options.object.is_empty() && options.at.is_none();
    Ok(ExitCode::from(if is_of_whole_run && !failures.is_empty() { Verdict::Problem.exit_code(&[]) } else { code }))
}
