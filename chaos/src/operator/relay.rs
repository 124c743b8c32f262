//! The tool's end of the injector that passes on the API servers' questions about the operator's requests (`inject/relay.rs`).

use std::convert::Infallible;

use anyhow::{Context as _, Result, bail};
use balsa_cluster::docker::session::Session;
use tokio::io::AsyncWriteExt as _;

use crate::cluster::{Cluster, Role};
use crate::injectors::Injector;
use crate::order::{Action, Answer, ApiQuestion, Details, Effect, Order, Reply, Sides, Update};
use crate::values::UNTIL_HEALED;

/// A request of the operator waits until its question is answered, or until this is dropped.
pub struct Relay(Session);

impl Relay {
    /// The operator has to be stopped.
    pub async fn start(clone: &Cluster, user: String) -> Result<Self> {
        let order = Order {
            sides: Sides { targets: Vec::new(), peers: clone.with_role(Role::Apiserver).cloned().collect() },
            details: Details::Relay(user),
            duration: UNTIL_HEALED,
            ..Order::new("the search for an operator's bugs".to_owned(), Action::Probe, Vec::new())
        };
        Ok(Self(Injector::start(clone, &order).await?.session))
    }

    /// Waits until the API servers ask it.
    pub async fn await_ready(&mut self) -> Result<()> {
        loop {
            match self.reply().await? {
                Reply::InPlace => return Ok(()),
                // Another pod has the same ServiceAccount.
                Reply::Question(question) => self.answer(question.id, None).await?,
                _ => {}
            }
        }
    }

    async fn reply(&mut self) -> Result<Reply> {
        match self.0.read().await.context("the injector has failed")? {
            Some(Reply::Effect(effect @ (Effect::Failed(_) | Effect::Skipped(_)))) => {
                bail!("the injector: {effect}")
            }
            None | Some(Reply::Healed) => bail!("the injector has exited"),
            Some(reply) => Ok(reply),
        }
    }

    /// Cancel safe.
    pub async fn question(&mut self) -> Result<ApiQuestion> {
        loop {
            if let Reply::Question(question) = self.reply().await? {
                return Ok(question);
            }
        }
    }

    pub async fn answer(&mut self, id: u64, code: Option<u16>) -> Result<()> {
        let line = format!("{}\n", serde_json::to_string(&Update::Answer(Answer { id, code }))?);
        self.0.input.write_all(line.as_bytes()).await.context("the injector has exited")?;
        Ok(self.0.input.flush().await?)
    }

    /// For the time of a rollback, so that no request of the run before it takes effect later.
    pub async fn refuse_all(&mut self) -> Result<Infallible> {
        loop {
            let question = self.question().await?;
            self.answer(question.id, Some(503)).await?;
        }
    }
}
