//! Inspects, lists and pulls images.

use std::collections::BTreeMap;
use std::time::Duration;

use balsa_nodeagent_runtime::reference::{join_reference, split_reference};
use balsa_nodeagent_runtime::{ImageInfo, RegistryAuth, RuntimeError, RuntimeResult};
use bollard::auth::DockerCredentials;
use bollard::models::CreateImageInfo;
use bollard::query_parameters::{CreateImageOptionsBuilder, ListImagesOptionsBuilder};
use futures::{Stream, StreamExt as _};
use tokio::time::Instant;

use super::error::{self, Op};
use super::{Docker, SHORT, state};

/// Timeout of a pull without progress. Progress is counted in bytes, because the containerd store repeats status lines.
const STALLED: Duration = Duration::from_secs(60);
/// Docker 25 to 27 report no progress while containerd unpacks.
const UNPACKED: Duration = Duration::from_secs(600);
/// Interval of progress messages.
const REPORT_EVERY: Duration = Duration::from_secs(1);

impl Docker {
    pub(super) async fn find_image(&self, name: &str) -> RuntimeResult<Option<ImageInfo>> {
        let (repository, tag) = split_reference(name)?;
        let api = &self.engine().await?.api;
        match self.call(Op::Other, SHORT, api.inspect_image(&join_reference(&repository, &tag))).await {
            Ok(found) => Ok(Some(state::image(&found))),
            Err(RuntimeError::NotFound(_)) => Ok(None),
            Err(error) => Err(error),
        }
    }

    pub(super) async fn find_images(&self) -> RuntimeResult<Vec<ImageInfo>> {
        let api = &self.engine().await?.api;
        let options = ListImagesOptionsBuilder::new().build();
        let listed = self.call(Op::Other, SHORT * 3, api.list_images(Some(options))).await?;
        Ok(listed.iter().map(state::image_summary).collect())
    }

    pub(super) async fn pull(
        &self,
        name: &str,
        auth: Option<&RegistryAuth>,
        progress: &(dyn Fn(String) + Send + Sync),
    ) -> RuntimeResult<ImageInfo> {
        let (repository, tag) = split_reference(name)?;
        let api = &self.engine().await?.api;
        let options = CreateImageOptionsBuilder::new().from_image(&repository).tag(&tag).build();
        follow(api.create_image(Some(options), None, auth.map(credentials)), progress).await?;
        let pulled = self.find_image(name).await?;
        pulled.ok_or_else(|| RuntimeError::Pull(format!("{name} was pulled but is not in Docker's image store")))
    }
}

/// Reads the engine's progress lines until the pull ends, fails or stalls.
async fn follow(
    mut lines: impl Stream<Item = Result<CreateImageInfo, bollard::errors::Error>> + Unpin,
    progress: &(dyn Fn(String) + Send + Sync),
) -> RuntimeResult<()> {
    let mut layers = Layers::default();
    let (mut reported, mut advanced) = (Instant::now(), Instant::now());
    loop {
        let patience = if layers.are_complete() { UNPACKED } else { STALLED };
        let line = tokio::time::timeout_at(advanced + patience, lines.next()).await;
        let line = line
            .map_err(|_| RuntimeError::Pull(format!("the registry has sent nothing for {patience:?} ({})", layers.describe())))?;
        match line {
            None => break,
            Some(Err(error)) => return Err(error::from_engine(Op::Pull, error)),
            Some(Ok(info)) => {
                if layers.note(&info) {
                    advanced = Instant::now();
                }
            }
        }
        if reported.elapsed() >= REPORT_EVERY {
            reported = Instant::now();
            progress(layers.describe());
        }
    }
    Ok(())
}

fn credentials(auth: &RegistryAuth) -> DockerCredentials {
    // Docker 24 with the containerd image store recognises Docker Hub only by the name that `docker login` uses.
    let server = if auth.server == "docker.io" { "https://index.docker.io/v1/" } else { &auth.server };
    DockerCredentials {
        username: Some(auth.username.clone()),
        password: Some(auth.password.clone()),
        serveraddress: Some(server.to_owned()),
        ..DockerCredentials::default()
    }
}

/// How far each layer is.
#[derive(Debug, Default)]
struct Layers {
    by_id: BTreeMap<String, Layer>,
}

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
struct Layer {
    current: i64,
    total: i64,
    downloaded: bool,
    /// Bytes or seconds, depending on the engine.
    extracted: i64,
}

impl Layers {
    /// Takes in a line; whether it shows progress.
    fn note(&mut self, info: &CreateImageInfo) -> bool {
        let status = info.status.as_deref().unwrap_or_default();
        // The first line has the tag for its id.
        let Some(id) = info.id.as_deref().filter(|_| !status.starts_with("Pulling from")) else { return true };
        let detail = info.progress_detail.clone().unwrap_or_default();
        let (current, before) = (detail.current.unwrap_or(0), self.by_id.get(id).copied());
        let layer = self.by_id.entry(id.to_owned()).or_default();
        match status {
            "Downloading" => (layer.current, layer.total) = (current, detail.total.unwrap_or(0).max(layer.total)),
            "Download complete" | "Extracting" | "Pull complete" | "Already exists" => {
                (layer.current, layer.downloaded, layer.extracted) = (layer.total, true, current);
            }
            _ => {}
        }
        before != Some(*layer)
    }

    /// Whether all started layers are downloaded.
    fn are_complete(&self) -> bool {
        !self.by_id.is_empty() && self.by_id.values().all(|layer| layer.downloaded)
    }

    /// `41 MB of 120 MB, 3 of 5 layers`. Layers that have not begun have no size yet.
    fn describe(&self) -> String {
        let current: i64 = self.by_id.values().map(|layer| layer.current).sum();
        let total: i64 = self.by_id.values().map(|layer| layer.total).sum();
        let complete = self.by_id.values().filter(|layer| layer.downloaded).count();
        format!("{} MB of {} MB, {complete} of {} layers", current / 1_000_000, total / 1_000_000, self.by_id.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn docker_hub_is_named_as_docker_login_names_it() {
        for (server, sent) in [("docker.io", "https://index.docker.io/v1/"), ("example.com:5000", "example.com:5000")] {
            let auth = RegistryAuth { server: server.into(), username: "u".into(), password: "p".into() };
            assert_eq!(credentials(&auth).serveraddress.as_deref(), Some(sent));
        }
    }

    #[test]
    fn progress_is_for_people() {
        let mut layers = Layers::default();
        let line = |id: &str, status: &str, current: i64, total: i64| CreateImageInfo {
            id: Some(id.into()),
            status: Some(status.into()),
            progress_detail: Some(bollard::models::ProgressDetail { current: Some(current), total: Some(total) }),
            ..CreateImageInfo::default()
        };
        layers.note(&line("a", "Downloading", 41_000_000, 100_000_000));
        layers.note(&line("b", "Downloading", 1, 20_000_000));
        layers.note(&line("b", "Download complete", 0, 0));
        assert_eq!(layers.describe(), "61 MB of 120 MB, 1 of 2 layers");
    }

    /// Follows lines of (seconds before it, id, status, bytes).
    async fn followed(lines: Vec<(u64, &'static str, &'static str, i64)>) -> RuntimeResult<()> {
        let lines = futures::stream::iter(lines).then(|(wait, id, status, current)| async move {
            tokio::time::sleep(Duration::from_secs(wait)).await;
            let line = serde_json::json!({"id": id, "status": status, "progressDetail": {"current": current, "total": 1000}});
            Ok(serde_json::from_value(line).unwrap())
        });
        follow(Box::pin(lines), &|_| ()).await
    }

    #[tokio::test(start_paused = true)]
    async fn a_stall_is_judged_by_bytes_and_not_by_lines() {
        assert_eq!(followed((0..20).map(|bytes| (50, "a", "Downloading", bytes)).collect()).await, Ok(()));
        let stalled = followed(vec![(1, "a", "Downloading", 5); 100]).await;
        assert!(matches!(&stalled, Err(RuntimeError::Pull(text)) if text.contains("sent nothing")), "{stalled:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn unpacking_in_silence_is_no_stall() {
        let lines = vec![
            (0, "latest", "Pulling from library/app", 0),
            (0, "small", "Download complete", 0),
            (0, "a", "Downloading", 5),
            (0, "a", "Download complete", 0),
            (300, "a", "Pull complete", 0),
        ];
        assert_eq!(followed(lines).await, Ok(()));
    }
}
