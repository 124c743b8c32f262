//! The tool's side of the built-in clients: their login, their processes, and the data that they leave in a database.
//!
//! A client is a command in one injector's container, which enters the network of the database's pod (`inject/client.rs`). It
//! gets its login through its input, so that no command line or label has the password.

use std::cell::RefCell;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use balsa_checks::application::Model;
use balsa_cluster::docker::session::Session;
use balsa_databases::{Answer, Outcome, Request, Settings};
use futures::future::{join_all, try_join_all};
use k8s_openapi::api::core::v1::Secret;
use tokio::sync::{Mutex, OnceCell};
use tokio::time::timeout;

use super::STEADY;
use crate::cluster::{Cluster, Process, retry};
use crate::exec::Exec;
use crate::experiment::Experiment;
use crate::experiment::history::Client;
use crate::injectors::Injector;
use crate::login::{Login, PASSWORD_VARIABLE, Setting, USER_VARIABLE};
use crate::order::{Action, Details, Order, Reply};
use crate::pods::{Part, Pods, object};
use crate::values::MAX_DURATION;

/// For a client's start, its login and one request.
const PATIENCE: Duration = Duration::from_secs(60);

/// The database of one check.
#[derive(Clone)]
pub struct Database {
    namespace: String,
    pods: Pods,
    port: u16,
    settings: Settings,
    /// What the user has given. The rest comes from the container.
    login: Login,
}

impl Database {
    /// `None` if the check has no built-in client.
    pub async fn of(cluster: &Cluster, namespace: &str, client: &Client) -> Result<Option<Self>> {
        let Some(protocol) = client.protocol else { return Ok(None) };
        let mut password = std::env::var(PASSWORD_VARIABLE).ok();
        if let Some(wanted) = &client.password_secret {
            let secret: Secret = object(cluster, "v1", namespace, "secret", &wanted.name).await?;
            let value = secret.data.unwrap_or_default().remove(&wanted.key);
            let value = value.with_context(|| format!("secret/{} has no key {:?}", wanted.name, wanted.key))?;
            password = Some(String::from_utf8(value.0).map_err(|_| anyhow!("the password in {wanted} is not UTF-8"))?);
        }
        let login = Login {
            user: client.user.clone().or_else(|| std::env::var(USER_VARIABLE).ok()).map(Setting::Text),
            password: password.map(Setting::Text),
            database: client.database.clone().map(Setting::Text),
        };
        let settings = Settings {
            protocol,
            run: rand::random(),
            is_set: client.model == Some(Model::Set),
            level: client.level(),
            // It answers a timeout by itself, and so need not be started again.
            timeout: client.timeout().mul_f64(0.8),
        };
        let pods = client.pods().map_err(|invalid| anyhow!(invalid.message))?.with_one_container(cluster, namespace).await?;
        let port = client.port.unwrap_or_else(|| protocol.usual_port());
        Ok(Some(Self { namespace: namespace.to_owned(), pods, port, settings, login }))
    }

    async fn containers(&self, cluster: &Cluster) -> Result<Vec<Process>> {
        self.pods.find(cluster, &self.namespace, Part::Containers).await
    }
}

/// The databases of one run.
#[derive(Default)]
pub struct Databases {
    /// The container of all clients, once there is one.
    host: OnceCell<Session>,
    /// Checks may share a table, so they set it up in turn.
    setting_up: Mutex<()>,
    /// Those that may have data of ours.
    used: RefCell<Vec<Database>>,
}

fn success(pod: &Process, answer: &Answer) -> Result<()> {
    ensure!(answer.outcome == Outcome::Ok, "{}: {}", pod.short_name(), answer.error.as_deref().unwrap_or("it lacks the data"));
    Ok(())
}

impl Databases {
    async fn start_host(cluster: &Cluster) -> Result<Session> {
        let order = Order::new("clients".to_owned(), Action::Probe, Vec::new());
        let mut host =
            Injector::start(cluster, &Order { details: Details::Clients, duration: 3 * MAX_DURATION, ..order }).await?;
        ensure!(matches!(host.reply().await?, Reply::Started), "the clients' container did not start");
        Ok(host.session)
    }

    /// `container` is the database's.
    pub async fn start_client(&self, cluster: &Cluster, database: &Database, container: &Process) -> Result<Exec> {
        let host = self.host.get_or_try_init(|| Self::start_host(cluster)).await?;
        let config = cluster.docker.inspect_container(&container.container, None).await?.config.unwrap_or_default();
        let command = [config.entrypoint.unwrap_or_default(), config.cmd.unwrap_or_default()].concat();
        let found = Login::of_container(database.settings.protocol, &config.env.unwrap_or_default(), &command);
        let order = Order::new("client".to_owned(), Action::Probe, vec![container.clone()]);
        let order = Order { details: Details::Client(database.port, database.settings), ..order };
        let words = ["/balsa".to_owned(), "inject".to_owned(), serde_json::to_string(&order)?];
        let mut client = Exec::start(cluster, &host.id, &words, true).await?;
        client.send(&serde_json::to_string(&database.login.clone().or(found))?).await?;
        Ok(client)
    }

    /// One request, by a new client.
    async fn ask(&self, cluster: &Cluster, database: &Database, container: &Process, request: &Request) -> Result<Answer> {
        let ask = async {
            let mut client = self.start_client(cluster, database, container).await?;
            // If it has exited, its output says more.
            client.send(&serde_json::to_string(request)?).await.ok();
            let line = client.line().await.and_then(Result::ok).with_context(|| client.tail())?;
            serde_json::from_str(&line).context(line)
        };
        timeout(PATIENCE, ask).await.context("the client does not answer")?
    }

    /// Repeats a request until one of these pods has accepted it, or all have refused it for good.
    async fn insist(&self, cluster: &Cluster, database: &Database, pods: &[Process], request: &Request) -> Result<()> {
        let round = async || {
            let mut errors = Vec::new();
            let mut is_final = true;
            for pod in pods {
                let answer = self.ask(cluster, database, pod, request).await?;
                let Err(error) = success(pod, &answer) else { return Ok(Ok(())) };
                errors.push(error.to_string());
                is_final &= answer.is_final;
            }
            let error = anyhow!(errors.join("; "));
            if is_final { Ok(Err(error)) } else { Err(error) }
        };
        retry(STEADY, round).await?
    }

    /// Every pod has to accept a request.
    async fn insist_on_all(&self, cluster: &Cluster, database: &Database, pods: &[Process], request: &Request) -> Result<()> {
        try_join_all(pods.chunks(1).map(|pod| self.insist(cluster, database, pod, request))).await.map(drop)
    }

    async fn log_in(&self, cluster: &Cluster, database: &Database) -> Result<Vec<Process>> {
        let pods = database.containers(cluster).await?;
        if let Err(error) = self.insist_on_all(cluster, database, &pods, &Request::LogIn).await {
            bail!(
                "cannot log in at port {} of {error:#}. To give a login, set {USER_VARIABLE} and {PASSWORD_VARIABLE}, or `user` and \
                 `passwordSecret` in the check",
                database.port
            );
        }
        Ok(pods)
    }

    /// Refuses an experiment with a built-in client that cannot log in. Changes nothing.
    pub async fn check_logins(&self, cluster: &Cluster, experiment: &Experiment) -> Result<()> {
        for client in experiment.checks.iter().filter_map(|check| check.history.as_ref()) {
            if let Some(database) = Database::of(cluster, experiment.namespace().unwrap_or_default(), client).await? {
                self.log_in(cluster, &database).await?;
            }
        }
        Ok(())
    }

    /// Makes a place for a check's data. Pods that are shards or separate servers are refused: they would seem to lose writes.
    pub async fn set_up(&self, cluster: &Cluster, database: &Database) -> Result<()> {
        let pods = self.log_in(cluster, database).await?;
        self.used.borrow_mut().push(database.clone());
        {
            let _turn = self.setting_up.lock().await;
            self.insist(cluster, database, &pods, &Request::SetUp).await.context("no pod accepts a write")?;
        }
        let found = self.insist_on_all(cluster, database, &pods, &Request::FindMarker).await;
        found.context("a write does not reach every pod, and the check needs pods that are replicas of one database")
    }

    /// Removes the data of all checks. Every pod is asked, since only the primary can do it.
    pub async fn tear_down(&self, cluster: &Cluster) -> Result<()> {
        let mut result = Ok(());
        for database in self.used.take() {
            let round = async || {
                let pods = database.containers(cluster).await?;
                let ask = async |pod| success(pod, &self.ask(cluster, &database, pod, &Request::TearDown).await?);
                join_all(pods.iter().map(ask)).await.into_iter().reduce(Result::or).unwrap_or(Ok(()))
            };
            // A database that is down need not be awaited again for each check.
            let limit = if result.is_ok() { STEADY } else { Duration::ZERO };
            result = result.and(retry(limit, round).await);
        }
        result
    }
}
