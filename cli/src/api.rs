//! Reading from whichever API server of a cluster answers.

use std::time::Duration;

use anyhow::{Result, anyhow, bail};
use balsa_cluster::access::Access;
use balsa_cluster::layout::Layout;
use balsa_process::https::{Answer, Api};
use serde_json::Value;

pub struct Reader(Vec<Api>);

impl Reader {
    pub fn new(layout: &Layout, access: &Access) -> Self {
        Self((0..layout.apiservers.into()).map(|index| access.api(layout.api_port_of(index))).collect())
    }

    /// The first answer that is not a server error.
    pub async fn get(&self, path: &str) -> Result<Answer> {
        let mut last = anyhow!("the cluster has no API server");
        for api in &self.0 {
            match api.send(http::Method::GET, path, None, Duration::from_secs(5)).await {
                Ok(answer) if answer.code < 500 => return Ok(answer),
                Ok(answer) => last = anyhow!("{} {}", answer.code, answer.body),
                Err(error) => last = error,
            }
        }
        Err(last.context("no API server is reachable"))
    }

    pub async fn json(&self, path: &str) -> Result<Value> {
        let answer = self.get(path).await?;
        match answer.code {
            200 => Ok(serde_json::from_str(&answer.body)?),
            code => bail!("GET {path}: {code} {}", answer.body),
        }
    }
}
