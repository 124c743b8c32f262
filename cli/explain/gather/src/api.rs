//! Requests to whichever API server of a cluster answers.

use std::time::Duration;

use anyhow::{Result, anyhow, bail};
use balsa_cluster::connect::access::Access;
use balsa_cluster::definition::layout::Layout;
use balsa_process::https::{Answer, Api};
use http::Method;
use serde_json::Value;

pub struct ApiServers(Vec<Api>);

impl ApiServers {
    pub fn new(layout: &Layout, access: &Access) -> Self {
        let mut all = layout.apiserver_ports();
        all.sort_by_key(|(name, _)| *name != layout.own_apiserver());
        Self(all.into_iter().map(|(_, port)| access.api(port)).collect())
    }

    pub async fn get(&self, path: &str) -> Result<Answer> {
        self.send(Method::GET, path, None).await
    }

    /// The first answer that is not a server error. The request may reach several servers.
    pub async fn send(&self, method: Method, path: &str, body: Option<&Value>) -> Result<Answer> {
        let mut last = anyhow!("the cluster has no API server");
        for api in &self.0 {
            match api.send(method.clone(), path, body, Duration::from_secs(5)).await {
                Ok(answer) if answer.code < 500 => return Ok(answer),
                Ok(answer) => last = anyhow!("{} {}", answer.code, answer.body),
                Err(error) => last = error,
            }
        }
        Err(last.context("no API server is reachable"))
    }

    pub async fn json(&self, path: &str) -> Result<Value> {
        Ok(serde_json::from_str(&self.text(path).await?)?)
    }

    pub async fn text(&self, path: &str) -> Result<String> {
        let answer = self.get(path).await?;
        match answer.code {
            200 => Ok(answer.body),
            code => bail!("GET {path}: {code} {}", answer.body),
        }
    }
}
