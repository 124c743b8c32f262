//! bollard's client, with the calls in which engines differ.

use std::ops::Deref;
use std::path::Path;
use std::time::Duration;

use bollard::errors::Error;
use bollard::models::{
    ContainerCreateBody, ContainerCreateResponse, ContainerInspectResponse, ContainerStateStatusEnum, ContainerSummary,
    ContainerSummaryStateEnum, ImageInspect, ImageSummary, SystemInfo, Volume, VolumeCreateRequest, VolumeListResponse,
};
use bollard::query_parameters::{
    CreateContainerOptions, InspectContainerOptions, InspectImageOptions, ListContainersOptions, ListImagesOptions,
    ListVolumesOptions,
};
use bollard::{API_DEFAULT_VERSION, ClientVersion, Docker};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _};

use crate::answer::{read_again, translate_stopped};

/// How often a list is asked for while containers vanish from it.
const LIST_ATTEMPTS: usize = 5;

/// A client that gives any engine's answers as Docker would. The calls that it does not define are bollard's.
#[derive(Debug, Clone)]
pub struct Api(Docker);

impl From<Docker> for Api {
    fn from(client: Docker) -> Self {
        Self(client)
    }
}

impl Deref for Api {
    type Target = Docker;

    fn deref(&self) -> &Docker {
        &self.0
    }
}

fn says<T>(result: &Result<T, Error>, phrase: &str) -> bool {
    matches!(result, Err(Error::DockerResponseServerError { status_code: 500, message }) if message.contains(phrase))
}

fn with_status<T>(result: Result<T, Error>, status_code: u16) -> Result<T, Error> {
    result.map_err(|error| match error {
        Error::DockerResponseServerError { message, .. } => Error::DockerResponseServerError { status_code, message },
        other => other,
    })
}

/// Docker leaves out the default registry.
fn shorten(names: &mut [String]) {
    for name in names {
        if let Some(short) = name.strip_prefix("docker.io/library/").or_else(|| name.strip_prefix("docker.io/")) {
            *name = short.to_owned();
        }
    }
}

/// The engine's newest API version. bollard would ask `/version`, for which Podman queries the package manager.
async fn pinged_version(socket: &Path) -> Option<ClientVersion> {
    let mut stream = tokio::net::UnixStream::connect(socket).await.ok()?;
    stream.write_all(b"GET /_ping HTTP/1.1\r\nHost: engine\r\nConnection: close\r\n\r\n").await.ok()?;
    let mut head = tokio::io::BufReader::new(stream).lines();
    loop {
        let line = head.next_line().await.ok()?.filter(|line| !line.is_empty())?.to_lowercase();
        if let Some(version) = line.strip_prefix("api-version:") {
            let (major, minor) = version.trim().split_once('.')?;
            return Some(ClientVersion { major_version: major.parse().ok()?, minor_version: minor.parse().ok()? });
        }
    }
}

impl Api {
    /// The engine at a socket. `timeout` is that of each call.
    pub async fn at(socket: &Path, timeout: Duration) -> Result<Self, Error> {
        let connect = |version: &ClientVersion| Docker::connect_with_unix(&socket.to_string_lossy(), timeout.as_secs(), version);
        match tokio::time::timeout(timeout, pinged_version(socket)).await.map_err(|_| Error::RequestTimeoutError)? {
            Some(older) if older < *API_DEFAULT_VERSION => connect(&older).map(Self),
            Some(_) => connect(API_DEFAULT_VERSION).map(Self),
            None => connect(API_DEFAULT_VERSION)?.negotiate_version().await.map(Self),
        }
    }

    #[must_use]
    pub fn with_timeout(self, timeout: Duration) -> Self {
        Self(self.0.with_timeout(timeout))
    }

    /// Whether it mounts a part of a volume, as Docker does from 26 on.
    pub fn has_subpaths(&self) -> bool {
        self.0.client_version() >= ClientVersion { major_version: 1, minor_version: 45 }
    }

    pub async fn info(&self) -> Result<SystemInfo, Error> {
        read_again(self.0.info().await)
    }

    /// `Docker Engine 28.5.2` or `Podman Engine 5.4.2`, for messages.
    pub async fn name(&self) -> Result<String, Error> {
        let answer = read_again(self.0.version().await)?;
        let mut components = answer.components.iter().flatten().map(|component| component.name.as_str());
        // Docker's component is just `Engine`.
        let product = components.find(|name| name.ends_with(" Engine")).unwrap_or("Docker Engine");
        Ok(format!("{product} {}", answer.version.as_deref().unwrap_or("(unknown version)")))
    }

    /// A container that is in its grace period counts as running.
    pub async fn list_containers(&self, options: Option<ListContainersOptions>) -> Result<Vec<ContainerSummary>, Error> {
        let mut result = self.0.list_containers(options.clone()).await;
        for _ in 1..LIST_ATTEMPTS {
            // Podman's list fails if a container is removed meanwhile.
            if !is_of_removed_container(&result) {
                break;
            }
            result = self.0.list_containers(options.clone()).await;
        }
        let mut all = read_again(result)?;
        for container in &mut all {
            translate_stopped(&mut container.state, ContainerSummaryStateEnum::STOPPED, ContainerSummaryStateEnum::EXITED);
        }
        for container in &mut all {
            if container.state == Some(ContainerSummaryStateEnum::STOPPING) {
                container.state = Some(ContainerSummaryStateEnum::RUNNING);
            }
        }
        Ok(all)
    }

    pub async fn inspect_container(
        &self,
        name: &str,
        options: Option<InspectContainerOptions>,
    ) -> Result<ContainerInspectResponse, Error> {
        let result = self.0.inspect_container(name, options).await;
        if is_of_removed_container(&result) {
            return with_status(result, 404);
        }
        let mut found = read_again(result)?;
        if let Some(state) = &mut found.state {
            translate_stopped(&mut state.status, ContainerStateStatusEnum::STOPPED, ContainerStateStatusEnum::EXITED);
        }
        if let Some(state) = found.state.as_mut().filter(|state| state.status == Some(ContainerStateStatusEnum::STOPPING)) {
            state.status = Some(ContainerStateStatusEnum::RUNNING);
            state.running = Some(true);
        }
        if let Some(config) = &mut found.config {
            shorten(config.image.as_mut_slice());
        }
        Ok(found)
    }

    /// A name that is taken gives status 409. Device rules that the engine cannot apply are left out, as rootless Docker does by
    /// itself: the error then comes when a device is opened.
    pub async fn create_container(
        &self,
        options: Option<CreateContainerOptions>,
        mut body: ContainerCreateBody,
    ) -> Result<ContainerCreateResponse, Error> {
        let mut result = self.0.create_container(options.clone(), body.clone()).await;
        if says(&result, "device cgroup rules are not supported") {
            body.host_config.get_or_insert_default().device_cgroup_rules = None;
            result = self.0.create_container(options, body).await;
        }
        if says(&result, "is already in use") || says(&result, "container already exists") {
            return with_status(result, 409);
        }
        result
    }

    /// A network that is in use gives status 403.
    pub async fn remove_network(&self, name: &str) -> Result<(), Error> {
        let result = self.0.remove_network(name).await;
        if says(&result, "network is being used") { with_status(result, 403) } else { result }
    }

    pub async fn list_images(&self, options: Option<ListImagesOptions>) -> Result<Vec<ImageSummary>, Error> {
        let mut all = read_again(self.0.list_images(options).await)?;
        for image in &mut all {
            shorten(&mut image.repo_tags);
            shorten(&mut image.repo_digests);
        }
        Ok(all)
    }

    pub async fn inspect_image(&self, name: &str) -> Result<ImageInspect, Error> {
        let mut image = read_again(self.0.inspect_image(name, None::<InspectImageOptions>).await)?;
        for names in image.repo_tags.iter_mut().chain(&mut image.repo_digests) {
            shorten(names);
        }
        Ok(image)
    }

    /// A volume has to have all labels of the filter. For Podman before 5, any of them is enough.
    pub async fn list_volumes(&self, options: Option<ListVolumesOptions>) -> Result<VolumeListResponse, Error> {
        let labels = options.as_ref().and_then(|options| options.filters.as_ref()?.get("label").cloned()).unwrap_or_default();
        let mut answer = read_again(self.0.list_volumes(options).await)?;
        if let Some(volumes) = &mut answer.volumes {
            volumes.retain(|volume| labels.iter().all(|label| has_label(volume, label)));
        }
        Ok(answer)
    }

    pub async fn create_volume(&self, request: VolumeCreateRequest) -> Result<Volume, Error> {
        read_again(self.0.create_volume(request).await)
    }

    pub async fn inspect_volume(&self, name: &str) -> Result<Volume, Error> {
        read_again(self.0.inspect_volume(name).await)
    }
}

fn is_of_removed_container<T>(result: &Result<T, Error>) -> bool {
    ["no such container", "container not known", "has already been removed"].iter().any(|phrase| says(result, phrase))
}

/// `label` is `NAME` or `NAME=VALUE`.
fn has_label(volume: &Volume, label: &str) -> bool {
    match label.split_once('=') {
        Some((name, value)) => volume.labels.get(name).is_some_and(|own| own == value),
        None => volume.labels.contains_key(label),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;
    use std::io::{BufRead as _, BufReader, Read as _, Write as _};
    use std::os::unix::net::UnixListener;

    use serde_json::{Value, json};

    use super::*;

    /// A client of an engine that gives these answers in turn.
    fn engine(answers: Vec<(u16, Value)>) -> Api {
        let folder = tempfile::tempdir().unwrap();
        let socket = folder.path().join("engine.sock");
        let listener = UnixListener::bind(&socket).unwrap();
        std::thread::spawn(move || {
            let _kept = folder;
            for (status, body) in answers {
                let mut stream = BufReader::new(listener.accept().unwrap().0);
                let head = Vec::from_iter(stream.by_ref().lines().map(Result::unwrap).take_while(|line| !line.is_empty()));
                let length = head.iter().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
                stream.read_exact(&mut vec![0; length.unwrap_or(0)]).unwrap();
                write!(stream.get_mut(), "HTTP/1.1 {status} X\r\nconnection: close\r\n\r\n{body}").unwrap();
            }
        });
        Docker::connect_with_unix(socket.to_str().unwrap(), 20, API_DEFAULT_VERSION).unwrap().into()
    }

    fn failure(message: &str) -> (u16, Value) {
        (500, json!({ "message": message }))
    }

    #[tokio::test]
    async fn a_list_survives_removed_containers_and_other_words() {
        let listed = json!([{"State": "stopped"}, {"State": "stopping"}]);
        let api = engine(vec![failure("getting container from store: container not known"), (200, listed)]);
        assert_eq!(json!(api.list_containers(None).await.unwrap()), json!([{"State": "exited"}, {"State": "running"}]));
    }

    #[tokio::test]
    async fn a_taken_name_is_a_conflict_also_after_refused_device_rules() {
        let api = engine(vec![
            failure("container create: device cgroup rules are not supported in rootless mode or in a user namespace"),
            failure("container create: creating container storage: the container name \"a\" is already in use by 1234"),
        ]);
        let error = api.create_container(None, ContainerCreateBody::default()).await.unwrap_err();
        assert!(matches!(error, Error::DockerResponseServerError { status_code: 409, .. }), "{error}");
    }

    #[tokio::test]
    async fn a_volume_with_only_some_of_the_labels_is_not_listed() {
        let volume = |pod| json!({"Name": pod, "Driver": "", "Scope": "", "Mountpoint": "", "Options": {}, "Labels": {"cluster": "c", "pod": pod}});
        let api = engine(vec![(200, json!({"Volumes": [volume("a"), volume("b")]}))]);
        let filters = HashMap::from([("label".to_owned(), vec!["cluster".to_owned(), "pod=b".to_owned()])]);
        let listed = api.list_volumes(Some(ListVolumesOptions { filters: Some(filters) })).await.unwrap();
        assert_eq!(Vec::from_iter(listed.volumes.unwrap().iter().map(|volume| &volume.name)), ["b"]);
    }
}
