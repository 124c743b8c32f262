//! Images: found, listed, fetched with progress.

use std::collections::BTreeMap;
use std::time::Duration;

use bollard::auth::DockerCredentials;
use bollard::models::CreateImageInfo;
use bollard::query_parameters::{CreateImageOptionsBuilder, ListImagesOptionsBuilder};
use futures::{Stream, StreamExt as _};
use tokio::time::Instant;

use super::error::{self, Op};
use super::{Docker, SHORT, state};
use crate::runtime::{ImageInfo, RegistryAuth, RuntimeError, RuntimeResult};

/// A pull without progress for so long has failed. Lines are no sign of it: with containerd's store the engine repeats them.
const STALLED: Duration = Duration::from_secs(60);
/// Engines 25 to 27 say nothing while containerd unpacks what has come.
const UNPACKED: Duration = Duration::from_secs(600);
/// Between two lines for a person.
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
        pulled.ok_or_else(|| RuntimeError::Pull(format!("{name} was fetched but is not in the engine's store")))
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
        let line = line.map_err(|_| {
            RuntimeError::Pull(format!("the registry has sent nothing for {patience:?} ({})", layers.describe()))
        })?;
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

    /// Every layer that has begun has come.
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

/// An image's name in the engine's two parts: repository, and tag or digest. Without either it is `latest`: the
/// engine would fetch every tag.
///
/// # Errors
/// [`RuntimeError::InvalidImageName`] with the words that Kubernetes has for it.
pub fn split_reference(name: &str) -> RuntimeResult<(String, String)> {
    let invalid = |why: &str| RuntimeError::InvalidImageName(format!("{name:?}: {why}"));
    let is_identifier = |text: &str| text.len() == 64 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    if name.strip_prefix("sha256:").is_some_and(is_identifier) {
        return Ok((name.to_owned(), String::new()));
    }
    let (rest, digest) = match name.split_once('@') {
        Some((rest, digest)) => (rest, Some(digest)),
        None => (name, None),
    };
    // A colon before the last slash belongs to the registry's port.
    let slash = rest.rfind('/').map_or(0, |at| at + 1);
    let (repository, tag) = match rest[slash..].split_once(':') {
        Some((image, tag)) => (format!("{}{image}", &rest[..slash]), Some(tag)),
        None => (rest.to_owned(), None),
    };
    check_repository(&repository).map_err(invalid)?;
    if tag.is_some_and(|tag| !is_tag(tag)) {
        return Err(invalid("invalid reference format"));
    }
    match digest {
        Some(digest) if digest.strip_prefix("sha256:").is_some_and(is_identifier) => Ok((repository, digest.to_owned())),
        Some(_) => Err(invalid("invalid reference format")),
        None => Ok((repository, tag.unwrap_or("latest").to_owned())),
    }
}

/// Whether it is an image's name.
pub fn check_reference(name: &str) -> RuntimeResult<()> {
    split_reference(name).map(|_| ())
}

fn check_repository(repository: &str) -> Result<(), &'static str> {
    let mut parts: Vec<&str> = repository.split('/').collect();
    let is_host = |part: &str| part.contains('.') || part.contains(':') || part == "localhost";
    if parts.len() > 1 && is_host(parts[0]) {
        parts.remove(0);
    }
    if repository.len() > 255 || parts.iter().any(|part| !is_path_part(&part.to_ascii_lowercase())) {
        return Err("invalid reference format");
    }
    if parts.iter().any(|part| part.bytes().any(|byte| byte.is_ascii_uppercase())) {
        return Err("invalid reference format: repository name must be lowercase");
    }
    Ok(())
}

/// Letters and digits, joined by `.`, `_`, `__` or dashes.
fn is_path_part(part: &str) -> bool {
    let alphanumeric = |byte: Option<&u8>| byte.is_some_and(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit());
    let bytes = part.as_bytes();
    alphanumeric(bytes.first())
        && alphanumeric(bytes.last())
        && bytes.iter().all(|byte| alphanumeric(Some(byte)) || b"._-".contains(byte))
        && !part.contains("..")
        && !part.contains("___")
}

fn is_tag(tag: &str) -> bool {
    let word = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'_';
    tag.len() <= 128
        && tag.bytes().next().is_some_and(word)
        && tag.bytes().all(|byte| word(byte) || byte == b'.' || byte == b'-')
}

fn join_reference(repository: &str, tag: &str) -> String {
    match tag {
        "" => repository.to_owned(),
        digest if digest.starts_with("sha256:") => format!("{repository}@{digest}"),
        tag => format!("{repository}:{tag}"),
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
    fn references_come_apart() {
        let digest = format!("sha256:{}", "a".repeat(64));
        for (name, repository, tag) in [
            ("busybox", "busybox", "latest"),
            ("busybox:1.36", "busybox", "1.36"),
            ("127.0.0.1:5000/a/b", "127.0.0.1:5000/a/b", "latest"),
            ("localhost:5000/a_b/c-d.e:v1", "localhost:5000/a_b/c-d.e", "v1"),
            ("registry.k8s.io/pause:3.9", "registry.k8s.io/pause", "3.9"),
        ] {
            assert_eq!(split_reference(name), Ok((repository.to_owned(), tag.to_owned())), "{name}");
        }
        assert_eq!(split_reference(&format!("a/b:1@{digest}")), Ok(("a/b".into(), digest.clone())));
        assert_eq!(join_reference("a/b", &digest), format!("a/b@{digest}"));
        assert_eq!(split_reference(&digest), Ok((digest.clone(), String::new())));
    }

    #[test]
    fn what_is_no_reference_is_refused() {
        for name in ["", ":1", "a:", "UPPER", "a//b", "a b", "a:b c", "a@sha256:short", "-a", "a:-x", "/a", "a/"] {
            assert!(matches!(split_reference(name), Err(RuntimeError::InvalidImageName(_))), "{name:?}");
        }
        let error = split_reference("Foo").expect_err("upper case");
        assert!(error.to_string().contains("repository name must be lowercase"), "{error}");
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
