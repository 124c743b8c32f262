//! `at`: the cluster as it was, for kubectl and whatever else reads the API.
//!
//! The observer says which revision it was; an apiserver in this process, on a port of its own, shows it.

use std::ffi::{OsStr, OsString};
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail};
use balsa_cluster::layout::Layout;
use balsa_cluster::select::Flags;
use balsa_cluster::{pki, runtime};
use balsa_process::https::Api;
use balsa_process::telemetry;
use balsa_process::tls::TlsIdentity;
use balsa_proto::observer::observer_client::ObserverClient;
use balsa_proto::observer::{FindRequest, FindResponse, Moment, find_request::Wanted};
use clap::{Args, Parser as _};
use k8s_openapi::jiff::civil::{DateTime, Time};
use k8s_openapi::jiff::{SignedDuration, Timestamp, Zoned};
use tokio::runtime::Runtime;
use tokio_util::sync::{CancellationToken, DropGuard};
use tonic::transport::{Channel, Endpoint};

use crate::dev::free_ports;

/// The largest history that is taken.
pub const MAX_ANSWER: usize = 256 << 20;

/// Flags of `at`.
#[derive(Args, Debug, Clone)]
pub struct Options {
    #[command(flatten)]
    cluster: Flags,
    /// Time or revision: `-10m` (ago), `14:05`, `2026-12-23T14:05:30`, with or without an offset, or `rev:2207`.
    #[arg(allow_hyphen_values = true)]
    when: String,
    /// Command to run against that state; without one, the state is served until Ctrl-C.
    #[arg(last = true, value_name = "COMMAND")]
    command: Vec<OsString>,
}

/// The moment that a person means. Times without a date are the last ones that have passed. Pure.
fn wanted(when: &str, now: &Zoned) -> Result<Wanted> {
    let at = |timestamp: Timestamp| Ok(Wanted::AtMs(timestamp.as_millisecond()));
    if when == "now" {
        return at(now.timestamp());
    }
    if let Some(revision) = when.strip_prefix("rev:") {
        return revision.parse().map(Wanted::Revision).with_context(|| format!("{when:?}: {revision:?} is not a valid revision"));
    }
    if let Some(ago) = when.strip_prefix('-')
        && let Ok(ago) = ago.parse::<SignedDuration>()
    {
        return at(now.timestamp().checked_sub(ago)?);
    }
    if let Ok(timestamp) = when.parse::<Timestamp>() {
        return at(timestamp);
    }
    if let Ok(time) = when.parse::<DateTime>() {
        return at(time.to_zoned(now.time_zone().clone())?.timestamp());
    }
    if let Ok(time) = when.parse::<Time>() {
        let today = now.date().to_datetime(time).to_zoned(now.time_zone().clone())?;
        let day = if today > *now { now.date().yesterday()? } else { now.date() };
        return at(day.to_datetime(time).to_zoned(now.time_zone().clone())?.timestamp());
    }
    bail!("{when:?} is not a valid time: use -10m, 14:05, 2026-12-23T14:05:30 or rev:2207")
}

/// A moment for a person.
pub fn shown(moment: &Moment) -> String {
    let time = Timestamp::from_millisecond(moment.at_ms).map(|at| at.to_zoned(k8s_openapi::jiff::tz::TimeZone::system()));
    let time = time.map(|time| time.strftime("%Y-%m-%d %H:%M:%S").to_string()).unwrap_or_default();
    format!("{time} (revision {})", moment.revision)
}

/// The cluster's observer.
pub async fn observer(layout: &Layout, identity: &TlsIdentity) -> Result<ObserverClient<Channel>> {
    Ok(ObserverClient::new(channel(layout, identity).await?).max_decoding_message_size(MAX_ANSWER))
}

/// The way to it, for etcd's calls too.
pub async fn channel(layout: &Layout, identity: &TlsIdentity) -> Result<Channel> {
    Endpoint::from_shared(format!("https://localhost:{}", layout.observer_port()))?
        .tls_config(identity.tonic_client())?
        .connect_timeout(Duration::from_secs(2))
        .timeout(Duration::from_secs(10))
        .connect()
        .await
        .with_context(|| format!("the observer is unreachable: is {} running?", layout.container("observer")))
}

async fn ask(layout: &Layout, identity: &TlsIdentity, wanted: Wanted) -> Result<FindResponse> {
    let request = FindRequest { wanted: Some(wanted) };
    let answer = observer(layout, identity).await?.find(request).await;
    Ok(answer.map_err(|status| anyhow::anyhow!("{}", status.message().to_owned()))?.into_inner())
}

/// Since when there is a record, for a person.
pub async fn since(layout: &Layout, identity: &TlsIdentity) -> Result<String> {
    let answer = ask(layout, identity, Wanted::Revision(0)).await?;
    Ok(answer.first.as_ref().map_or_else(|| "nothing yet".to_owned(), shown))
}

/// The moment that a person means, as it is recorded.
pub async fn moment(layout: &Layout, identity: &TlsIdentity, when: &str) -> Result<Moment> {
    find(layout, identity, wanted(when, &Zoned::now())?).await
}

async fn find(layout: &Layout, identity: &TlsIdentity, wanted: Wanted) -> Result<Moment> {
    let answer = ask(layout, identity, wanted).await?;
    match (answer.found, answer.first, answer.last) {
        (Some(found), _, _) => Ok(found),
        (None, Some(first), Some(last)) => {
            bail!("that is not recorded: the record goes from {} to {}", shown(&first), shown(&last))
        }
        _ => bail!("nothing is recorded yet"),
    }
}

/// The flags of an apiserver that shows a revision.
fn apiserver(layout: &Layout, pki: &Path, moment: &Moment, [rest, grpc]: [u16; 2]) -> balsa_apiserver::Config {
    let own = pki.join("apiserver1");
    let words = [
        "balsa-apiserver".to_owned(),
        "--name=past".to_owned(),
        format!("--at-revision={}", moment.revision),
        format!("--at-time={}", Timestamp::from_millisecond(moment.at_ms).unwrap_or_default()),
        format!("--store-endpoints=https://localhost:{}", layout.observer_port()),
        format!("--listen=127.0.0.1:{rest}"),
        format!("--listen-grpc=127.0.0.1:{grpc}"),
        format!("--service-account-key={}", pki.join("sa.key").display()),
        format!("--tls-ca={}", pki.join("ca.crt").display()),
        format!("--tls-cert={}", own.join("tls.crt").display()),
        format!("--tls-key={}", own.join("tls.key").display()),
    ];
    balsa_apiserver::Config::parse_from(words)
}

/// The cluster as it was, shown by an apiserver in this process until this is dropped.
pub struct Past {
    /// Leads to that apiserver.
    pub layout: Layout,
    /// Which moment it is.
    pub moment: Moment,
    _stop: DropGuard,
}

/// Shows a moment. Nothing is logged meanwhile.
pub fn open(layout: &Layout, identity: &TlsIdentity, runtime: &Runtime, when: &str) -> Result<Past> {
    let pki = layout.state.join("pki");
    telemetry::init_with("off");
    let moment = runtime.block_on(moment(layout, identity, when))?;
    let ports = free_ports()?;
    let stop = CancellationToken::new();
    let serving = runtime.spawn(balsa_apiserver::run(apiserver(layout, &pki, &moment, ports), stop.clone()));
    let shown = Layout { cluster: format!("{}-past", layout.cluster), api_port: ports[0], apiservers: 1, ..layout.clone() };
    let past = Past { layout: shown, moment, _stop: stop.drop_guard() };
    let api = Api::new(identity.clone(), ports[0]);
    let deadline = Instant::now() + Duration::from_secs(60);
    while runtime
        .block_on(api.send(http::Method::GET, "/readyz", None, Duration::from_secs(3)))
        .map_or(true, |answer| answer.code != 200)
    {
        if serving.is_finished() {
            runtime.block_on(serving)?.context("the read-only API server exited unexpectedly")?;
            bail!("the read-only API server exited unexpectedly");
        }
        if Instant::now() > deadline {
            bail!("timed out after one minute loading the recorded state");
        }
        std::thread::sleep(Duration::from_millis(20));
    }
    eprintln!("{} as it was at {}", layout.cluster, self::shown(&past.moment));
    Ok(past)
}

/// Runs a command, and ends it when this process is asked to end. Returns its exit code.
async fn run(program: &OsStr, arguments: &[OsString], kubeconfig: &Path) -> Result<i32> {
    let stop = balsa_process::shutdown::on_signal()?;
    let mut child = tokio::process::Command::new(program)
        .args(arguments)
        .env("KUBECONFIG", kubeconfig)
        .spawn()
        .with_context(|| format!("{}", program.display()))?;
    tokio::select! {
        status = child.wait() => return Ok(status?.code().unwrap_or(1)),
        () = stop.cancelled() => {}
    }
    if let Some(id) = child.id().and_then(|id| i32::try_from(id).ok()) {
        nix::sys::signal::kill(nix::unistd::Pid::from_raw(id), nix::sys::signal::Signal::SIGTERM).ok();
    }
    Ok(child.wait().await?.code().unwrap_or(1))
}

/// Runs a command in the past, or serves it. Ends this process with the command's own code.
pub fn at(options: &Options) -> Result<()> {
    let layout = &options.cluster.find()?;
    let (admin, identity) = pki::admin(layout)?;
    let runtime = runtime::new()?;
    let past = open(layout, &identity, &runtime, &options.when)?;
    let folder = tempfile::Builder::new().prefix("balsa-past-").tempdir()?;
    let config = folder.path().join("kubeconfig");
    balsa_cluster::kubeconfig::write_to(&config, &past.layout, &admin)?;
    let ended = match options.command.split_first() {
        Some((program, arguments)) => runtime.block_on(run(program, arguments, &config)),
        None => {
            eprintln!("\n  export KUBECONFIG={}\n  kubectl get pods -A\n\nPress Ctrl-C to stop.", config.display());
            runtime.block_on(async {
                balsa_process::shutdown::on_signal()?.cancelled().await;
                Ok(0)
            })
        }
    };
    // The key of an administrator is in it.
    drop(folder);
    drop(past);
    std::process::exit(ended?);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_as_people_write_them() {
        let now: Zoned = "2026-12-23T14:00:00+01:00[Europe/Berlin]".parse().expect("a time");
        let seconds_ago = |when: &str| match wanted(when, &now) {
            Ok(Wanted::AtMs(at)) => Some((now.timestamp().as_millisecond() - at) / 1000),
            _ => None,
        };
        let cases = [
            ("-10m", 600),
            ("-1h30m", 5400),
            ("-90s", 90),
            ("13:59", 60),
            ("13:59:30", 30),
            ("14:05", 86_100),
            ("2026-12-23T13:00:00", 3600),
            ("2026-12-23 13:00", 3600),
            ("2026-12-23T12:00:00Z", 3600),
            ("2026-12-23T13:00:00+01:00", 3600),
        ];
        for (when, ago) in cases {
            assert_eq!(seconds_ago(when), Some(ago), "{when}");
        }
        assert!(matches!(wanted("rev:2207", &now), Ok(Wanted::Revision(2207))));
        for nonsense in ["", "-", "rev:x", "25:00", "yesterday", "10m"] {
            let said = wanted(nonsense, &now).map_err(|error| error.to_string()).expect_err(nonsense);
            assert!(said.contains(&format!("{nonsense:?}")), "{said}");
        }
    }
}
