//! `status`: the health of stores, API servers, leaders, nodes and pods on one screen.

use std::time::Duration;

use anyhow::{Result, ensure};
use balsa_chaos::menu;
use balsa_cluster::connect::access::Access;
use balsa_cluster::connect::health::{self, Reply};
use balsa_cluster::containers::present;
use balsa_cluster::definition::layout::Layout;
use balsa_cluster::docker::engine::{self, Engine};
use balsa_cluster::state::select::{self, Flags};
use balsa_cluster::support::runtime;
use balsa_explain::content::Content;
use balsa_explain::health::Outage;
use balsa_explain::status::{self, Machine};
use balsa_explain::why::{self, Survey};
use balsa_explain_gather::history::{History, shown};
use balsa_explain_gather::processes::Processes;
use balsa_explain_gather::{Objects, Sources};
use balsa_rest::Client;
use balsa_terminal::progress;
use clap::Args;
use jiff::Timestamp;
use serde_json::Value;

use crate::output::{self, Output};
use crate::status_report::{self, ApiServer, Report};
use crate::{door, past, source};

/// How long the diagnosis of the objects may take.
const DIAGNOSIS: Duration = Duration::from_secs(15);

/// Flags of `status`.
#[derive(Args, Debug, Clone)]
pub struct Options {
    /// Show the state at this time or revision: `-10m`, `14:05`, `rev:2207`.
    #[arg(long, value_name = "WHEN", allow_hyphen_values = true)]
    pub at: Option<String>,
    /// Output format.
    #[arg(short, long, value_enum, default_value = "text")]
    output: Output,
    #[command(flatten)]
    pub cluster: Flags,
}

/// Prints the screen. Parts that do not answer are shown as such, and make it fail.
pub fn status(options: &Options) -> Result<()> {
    let _activity = progress::begin("checking stores, API servers and nodes");
    let layout = &options.cluster.find()?;
    let print = |report: &Report| output::report(options.output, report, |report| report.text(&select::hint(layout, "why")));
    balsa_cluster::lifecycle::machines::address::check(layout)?;
    let access = &Access::open(layout)?;
    let runtime = runtime::new()?;
    if let Some(typed) = &options.at {
        let when = &source::when(typed, None);
        let past = past::open(layout, access, &runtime, when)?;
        let mut report = Report { cluster: layout.cluster.clone(), ..Report::default() };
        runtime.block_on(read_objects(&mut report, &Client::new([past.access.api(past.layout.api_port)])));
        let (survey, processes) = runtime.block_on(diagnose(layout, access, Some(when)))?;
        report.diagnosis = Some(judged(survey, &processes));
        return print(&report);
    }
    let seen = Engine::connect().and_then(|engine| Ok((present::containers(&engine)?, engine.info)));
    let machine = seen.as_ref().ok().filter(|_| layout.machine.is_none()).map(|(_, info)| Machine {
        cpus: info.ncpu.unwrap_or(0).unsigned_abs() as usize,
        memory: info.mem_total.unwrap_or(0).unsigned_abs(),
        free: engine::free_memory(info),
    });
    let look = || screen(layout, access, machine.as_ref());
    let ((mut report, mut problems), diagnosed) =
        runtime.block_on(async { tokio::join!(look(), diagnose(layout, access, None)) });
    let (survey, processes) = diagnosed?;
    let own = own_problems(layout, &processes);
    if matches!(processes.health.outage(), Some(Outage::NoQuorum | Outage::NoLeader)) {
        // They only follow from it.
        problems.clear();
    } else if own.is_empty() && !problems.is_empty() {
        // The diagnosis waits longer for an answer than the screen, so that may have been just late.
        (report, problems) = runtime.block_on(look());
    }
    problems.retain(|problem| !own.contains(problem));
    problems.extend(own);
    report.ports = door::entrances(layout, seen.as_ref().map_or(&[], |(containers, _)| containers));
    if let Err(error) = &survey
        && problems.is_empty()
    {
        problems.push(format!("the API does not list all objects: {error:#}"));
    }
    let diagnosis = report.diagnosis.insert(judged(survey, &processes));
    crate::why::aim_commands(layout, &mut diagnosis.findings);
    if std::fs::read(&access.files.cert).is_ok_and(|pem| balsa_process::pki::is_due_for_renewal(&pem, Timestamp::now())) {
        report.warnings.push(format!("the certificates expire within a year: `{}` renews them", select::hint(layout, "up")));
    }
    let up = select::hint(layout, "up");
    match seen.map(|(all, _)| Vec::from_iter(all.into_iter().filter(|container| container.cluster() == Some(&layout.cluster)))) {
        Err(_) if problems.is_empty() => {}
        Err(error) => problems = vec![format!("{error:#}, then `{up}`")],
        Ok(containers) if containers.is_empty() => {
            problems = vec![format!("the cluster's containers are not running: `{up}` starts them")]
        }
        Ok(_) => {}
    }
    print(&Report { healthy: Some(problems.is_empty()), errors: problems.clone(), ..report })?;
    ensure!(problems.is_empty(), "the cluster is not healthy: {}", problems.join("; "));
    Ok(())
}

/// The problems of the cluster's objects, which are the user's and do not make `status` fail, and the state of its processes.
async fn diagnose(layout: &Layout, access: &Access, at: Option<&str>) -> Result<(Result<Survey>, Processes)> {
    let sources = Sources::open(layout, access, at, Objects::Api, menu::list_active).await?;
    // A timeout is no error: the survey of a large cluster takes long.
    let late = |_| Ok(Survey::failed("", &format!("not read within {} s", DIAGNOSIS.as_secs())));
    let survey = async { tokio::time::timeout(DIAGNOSIS, sources.survey("")).await.unwrap_or_else(late) };
    Ok(sources.beside_processes(survey).await)
}

/// The answer of `why`.
fn judged(survey: Result<Survey>, processes: &Processes) -> Survey {
    survey.unwrap_or_else(|_| Survey::failed("", "they could not be read")).with_health(&processes.health)
}

/// The processes that do not work, and the faults that stop or cut off others.
fn own_problems(layout: &Layout, Processes { health, .. }: &Processes) -> Vec<String> {
    let mut problems = Vec::from_iter(why::failing_processes(health).into_iter().map(|finding| finding.cause));
    let services = layout.services();
    let disabling = health.faults.iter().filter(|fault| services.iter().any(|service| fault.disables(service)));
    if health.outage().is_none() {
        problems.extend(disabling.map(|fault| format!("the fault \"{}\" is active", fault.label)));
    }
    problems
}

/// What is wrong with the stores.
async fn store_problems(layout: &Layout, access: &Access, replies: &[Reply]) -> Vec<String> {
    if let Some(split) = health::split(layout, replies) {
        return vec![split];
    }
    let problem = |Reply { number, status }: &Reply| match status {
        Err(_) => Some(format!("store{number} does not answer")),
        Ok(status) if !status.errors.is_empty() => Some(format!("store{number} reports {}", status.errors.join(", "))),
        Ok(status) => (status.leader == 0).then(|| format!("store{number} has no leader")),
    };
    let voters = async {
        // A store that does not answer may be the leader, and without a majority the question would only time out.
        if replies.iter().any(|reply| reply.status.is_err()) {
            return Ok(());
        }
        let leader = health::leader(replies)?;
        let listed = async { health::members(layout, &health::connect(layout, access, leader).await?).await };
        let members =
            listed.await.map_err(|error| format!("store{leader} claims to lead, but does not list the members: {error:#}"))?;
        let is_whole = members.keys().copied().eq(layout.store_numbers()) && members.values().all(|member| !member.is_learner);
        let hint = select::hint(layout, "up");
        if is_whole {
            Ok(())
        } else if layout.machine.is_some() {
            Err("a control-plane machine has not finished joining or leaving: run that command there again".to_owned())
        } else {
            Err(format!("the voters are not the record's {} stores: `{hint}` changes them", layout.stores))
        }
    };
    replies.iter().filter_map(problem).chain(voters.await.err()).collect()
}

/// The screen, and what is not healthy.
pub async fn screen(layout: &Layout, access: &Access, machine: Option<&Machine>) -> (Report, Vec<String>) {
    let stores = health::stores(layout, access, layout.store_numbers().into_iter()).await;
    let mut problems = if stores.is_empty() { Vec::new() } else { store_problems(layout, access, &stores).await };
    let mut report = Report { cluster: layout.cluster.clone(), stores: status_report::stores(&stores), ..Report::default() };
    if let Some(own) = &layout.machine {
        let all = own.membership.control_planes.iter().map(|(number, address)| (number.to_string(), address.to_string()));
        report.control_plane_machines = all.collect();
        report.external_etcd.clone_from(&own.store_endpoints);
    }
    let mut answering = None;
    for (name, port) in layout.apiserver_ports() {
        let api = access.api(port);
        let error = health::apiserver(&api).await.err();
        if error.is_none() {
            answering.get_or_insert(api);
        } else {
            problems.push(format!("{name} is not ready"));
        }
        report.apiservers.push(ApiServer { name, ready: error.is_none(), error });
    }
    let Some(api) = answering else {
        report.warnings.push("no API server is ready: leaders, nodes and pods are unknown".to_owned());
        return (report, problems);
    };
    match read_objects(&mut report, &Client::new([api])).await {
        Some((nodes, pods)) => {
            report.machine = machine.map(|machine| status::machine(&pods, machine));
            let unready = if layout.machine.is_some() {
                health::unready_machines(&nodes)
            } else {
                health::unready_nodes(&nodes, &layout.node_objects(layout.nodes))
            };
            problems.extend(unready.iter().map(|node| format!("{node} is not Ready")));
        }
        None => problems.push("the API does not list nodes and pods".to_owned()),
    }
    if !layout.no_observer {
        let since = match async { History::connect(layout, access).await?.start().await }.await {
            Ok(start) => start.as_ref().map_or_else(|| "nothing yet".to_owned(), shown),
            Err(error) => format!("{error:#}"),
        };
        report.recorded_since = Some(since);
    }
    (report, problems)
}

/// Adds leaders, nodes and pods. Returns the nodes and the pods.
async fn read_objects(report: &mut Report, api: &Client) -> Option<(Value, Vec<Content>)> {
    match api.read("/apis/coordination.k8s.io/v1/namespaces/kube-system/leases").await {
        Ok(leases) => report.leaders = Some(status::leaders(&status::items("Lease", leases))),
        Err(error) => report.warnings.push(format!("leaders: {error:#}")),
    }
    match (api.read::<Value>("/api/v1/nodes").await, api.read("/api/v1/pods").await) {
        (Ok(nodes), Ok(pods)) => {
            let pods = status::items("Pod", pods);
            report.nodes = Some(status::nodes(&status::items("Node", nodes.clone()), &pods));
            report.pods = Some(status::pods(&pods));
            Some((nodes, pods))
        }
        (Err(error), _) | (_, Err(error)) => {
            report.warnings.push(format!("nodes and pods: {error:#}"));
            None
        }
    }
}
