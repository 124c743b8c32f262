//! `status`: the health of stores, API servers, leaders, nodes and pods on one screen.

use std::fmt::Write as _;
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use balsa_cluster::connect::access::Access;
use balsa_cluster::connect::health::{self, Reply};
use balsa_cluster::containers::present;
use balsa_cluster::definition::layout::Layout;
use balsa_cluster::docker::engine::{self, Engine};
use balsa_cluster::state::select::{self, Flags};
use balsa_cluster::support::runtime;
use balsa_explain::content::Content;
use balsa_explain::status::{self, Machine};
use balsa_explain::why::Survey;
use balsa_explain_gather::history::{History, shown};
use balsa_explain_gather::processes::Processes;
use balsa_explain_gather::{Objects, Sources};
use balsa_rest::Client;
use clap::Args;
use jiff::Timestamp;
use serde_json::Value;

use crate::output::print;
use crate::{door, past};

/// How long the diagnosis may take; without a quorum, the API does not answer.
const DIAGNOSIS: Duration = Duration::from_secs(5);

/// Flags of `status`.
#[derive(Args, Debug, Clone)]
pub struct Options {
    /// Show the state at this time or revision: `-10m`, `14:05`, `rev:2207`.
    #[arg(long, value_name = "WHEN", allow_hyphen_values = true)]
    pub at: Option<String>,
    #[command(flatten)]
    pub cluster: Flags,
}

/// Prints the screen. Parts that do not answer are shown as such, and make it fail.
pub fn status(options: &Options) -> Result<()> {
    let layout = &options.cluster.find()?;
    balsa_cluster::lifecycle::machines::address::check(layout)?;
    let access = &Access::open(layout)?;
    let runtime = runtime::new()?;
    if let Some(when) = &options.at {
        let past = past::open(layout, access, &runtime, when)?;
        let mut out = String::new();
        runtime.block_on(write_objects(&mut out, &Client::new([past.access.api(past.layout.api_port)])));
        out += &brief(layout, runtime.block_on(survey(layout, access, Some(when))), &Processes::default());
        return print(out.trim_start());
    }
    let seen = Engine::connect().and_then(|engine| Ok((present::containers(&engine)?, engine.info)));
    let machine = seen.as_ref().ok().filter(|_| layout.machine.is_none()).map(|(_, info)| Machine {
        cpus: info.ncpu.unwrap_or(0).unsigned_abs() as usize,
        memory: info.mem_total.unwrap_or(0).unsigned_abs(),
        free: engine::free_memory(info),
    });
    let both = async { tokio::join!(screen(layout, access, machine.as_ref()), Processes::check(layout, access)) };
    let ((text, mut problems), processes) = runtime.block_on(both);
    problems.extend(processes.findings.iter().map(|finding| finding.cause.clone()));
    print(&text)?;
    print(&door::text(layout, seen.as_ref().map_or(&[], |(containers, _)| containers)))?;
    print(&processes.text())?;
    if let Some(reason) = &processes.not_checked {
        print(&format!("\nprocesses: not checked: {reason}\n"))?;
    }
    let survey = runtime.block_on(survey(layout, access, None));
    // A timeout alone proves nothing: the survey of a large cluster takes long.
    if let Some(Err(error)) = &survey
        && problems.is_empty()
    {
        problems.push(format!("the API does not list all objects: {error:#}"));
    }
    print(&brief(layout, survey, &processes))?;
    if std::fs::read(&access.files.cert).is_ok_and(|pem| balsa_process::pki::is_due_for_renewal(&pem, Timestamp::now())) {
        println!("the certificates expire within a year: `{}` renews them", select::hint(layout, "up"));
    }
    let up = select::hint(layout, "up");
    match seen.map(|(all, _)| Vec::from_iter(all.into_iter().filter(|container| container.cluster() == Some(&layout.cluster)))) {
        Err(_) if problems.is_empty() => {}
        Err(error) => bail!("the cluster is not sound: {error:#}, then `{up}`"),
        Ok(containers) if containers.is_empty() => bail!("the cluster's containers are not running: `{up}` starts them"),
        Ok(_) => {}
    }
    ensure!(problems.is_empty(), "the cluster is not sound: {}", problems.join("; "));
    Ok(())
}

/// The problems of the cluster's objects; `None` after a timeout. They are the user's, so they do not make the cluster unsound.
async fn survey(layout: &Layout, access: &Access, at: Option<&str>) -> Option<Result<Survey>> {
    let survey = async { Sources::open(layout, access, at, Objects::Api).await?.survey("").await };
    tokio::time::timeout(DIAGNOSIS, survey).await.ok()
}

/// The first lines of `why`.
fn brief(layout: &Layout, survey: Option<Result<Survey>>, processes: &Processes) -> String {
    let Some(Ok(mut survey)) = survey else { return "\nproblems: not checked, because the API did not answer\n".to_owned() };
    processes.add_to_survey(&mut survey);
    format!("\n{}", survey.brief(&select::hint(layout, "why")))
}

/// What is wrong with the stores.
async fn store_problems(layout: &Layout, access: &Access, replies: &[Reply]) -> Vec<String> {
    if let Some(split) = health::split(layout, replies) {
        return vec![split];
    }
    let problem = |Reply { number, status }: &Reply| match status {
        Err(_) => Some(format!("store{number} is down")),
        Ok(status) if !status.errors.is_empty() => Some(format!("store{number} reports {}", status.errors.join(", "))),
        Ok(status) => (status.leader == 0).then(|| format!("store{number} has no leader")),
    };
    let voters = async {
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

/// The screen, and what is not sound.
pub async fn screen(layout: &Layout, access: &Access, machine: Option<&Machine>) -> (String, Vec<String>) {
    let stores = health::stores(layout, access, layout.store_numbers().into_iter()).await;
    let mut problems = if stores.is_empty() { Vec::new() } else { store_problems(layout, access, &stores).await };
    let mut out = format!("cluster {}\n\n", layout.cluster);
    if let Some(own) = &layout.machine {
        let all = own.membership.control_planes.iter().map(|(number, address)| format!("{number} at {address}"));
        writeln!(out, "control-plane machines: {}\n", Vec::from_iter(all).join(", ")).ok();
    }
    match layout.machine.as_ref().filter(|_| stores.is_empty()) {
        Some(own) => out += &format!("etcd at {}; its members are not checked\n", own.store_endpoints.join(", ")),
        None => write_stores(&mut out, &stores),
    }
    let mut answering = None;
    writeln!(out, "\n{:<14}READY", "APISERVER").ok();
    for (name, port) in layout.apiserver_ports() {
        let api = access.api(port);
        match health::apiserver(&api).await {
            Ok(()) => {
                writeln!(out, "{name:<14}yes").ok();
                answering.get_or_insert(api);
            }
            Err(cause) => {
                writeln!(out, "{name:<14}no: {cause}").ok();
                problems.push(format!("{name} is not ready"));
            }
        }
    }
    let Some(api) = answering else {
        writeln!(out, "\nno API server is ready: leaders, nodes and pods are unknown").ok();
        return (out, problems);
    };
    match write_objects(&mut out, &Client::new([api])).await {
        Some((nodes, pods)) => {
            out.extend(machine.map(|machine| status::machine(&pods, machine)));
            let unready = if layout.machine.is_some() {
                health::unready_machines(&nodes)
            } else {
                health::unready_nodes(&nodes, layout.nodes)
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
        writeln!(out, "recorded since: {since}").ok();
    }
    (out, problems)
}

/// Writes leaders, nodes and pods. Returns the nodes and the pods.
async fn write_objects(out: &mut String, api: &Client) -> Option<(Value, Vec<Content>)> {
    match api.read("/apis/coordination.k8s.io/v1/namespaces/kube-system/leases").await {
        Ok(leases) => *out += &format!("\n{}", status::leaders(&status::items("Lease", leases))),
        Err(error) => drop(writeln!(out, "\nleaders: {error:#}")),
    }
    match (api.read::<Value>("/api/v1/nodes").await, api.read("/api/v1/pods").await) {
        (Ok(nodes), Ok(pods)) => {
            let pods = status::items("Pod", pods);
            *out += &format!("\n{}\n{}", status::nodes(&status::items("Node", nodes.clone()), &pods), status::pods(&pods));
            Some((nodes, pods))
        }
        (Err(error), _) | (_, Err(error)) => {
            writeln!(out, "\nnodes and pods: {error:#}").ok();
            None
        }
    }
}

fn write_stores(out: &mut String, stores: &[Reply]) {
    let newest = stores.iter().filter_map(|reply| reply.status.as_ref().ok()).map(|status| status.raft_index).max();
    writeln!(out, "{:<14}{:<10}{:>6}{:>10}{:>10}{:>6}{:>12}", "STORE", "ROLE", "TERM", "INDEX", "APPLIED", "LAG", "DB").ok();
    for Reply { number, status } in stores {
        let name = format!("store{number}");
        match status {
            Err(error) => writeln!(out, "{name:<14}down: {error:#}").ok(),
            Ok(status) => {
                let own = status.header.as_ref().map_or(0, |header| header.member_id);
                let role = if status.leader == 0 {
                    "no leader"
                } else if status.leader == own {
                    "leader"
                } else if status.is_learner {
                    "learner"
                } else {
                    "follower"
                };
                let lag = newest.unwrap_or(0).saturating_sub(status.raft_applied_index);
                let size = format!("{:.1} MB", status.db_size as f64 / 1e6);
                writeln!(
                    out,
                    "{name:<14}{role:<10}{:>6}{:>10}{:>10}{lag:>6}{size:>12}",
                    status.raft_term, status.raft_index, status.raft_applied_index
                )
                .ok()
            }
        };
    }
}
