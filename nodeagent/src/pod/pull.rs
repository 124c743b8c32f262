//! The image of a container, as the node has it or fetches it: policy, credentials, turns, events. IO; what is decided
//! is in [`super::image`], [`super::access`] and [`crate::env::registry_auth`].

use std::time::Duration;

use balsa_api::status::aggregate;
use balsa_process::steps::{Begun, Stage, Step};

use super::access;
use super::execute::Executor;
use super::image::{self, PullDecision};
use super::report;
use super::observed::StartFailure;
use crate::api;
use crate::clock;
use crate::env::registry_auth::{self, Candidate};
use crate::runtime::{ImageInfo, RegistryAuth, RuntimeError, own_images};
use crate::view::{self, Unit};

/// Why there is no image.
enum Trouble {
    /// The engine does not answer: no fault of the image's.
    Engine,
    /// In the registry's words.
    Pull(String),
}

impl Executor {
    /// The image, fetched where the policy says so; `None` where the engine does not answer.
    pub(super) async fn image(&self, unit: &Unit<'_>, asked: &str, word: Option<&str>) -> Result<Option<ImageInfo>, StartFailure> {
        let fail = |reason: &str, message: String| StartFailure {
            reason: reason.to_owned(),
            message,
            at: clock::now(),
            id: None,
            spec_hash: view::spec_hash(&unit.container),
            instance: None,
        };
        if let Some(problem) = image::invalid(asked) {
            let message = format!("Failed to apply default image tag \"{asked}\": couldn't parse image name \"{asked}\": {problem}");
            self.event(Some(unit), true, "InspectFailed", &message);
            self.event(Some(unit), true, "Failed", "Error: InvalidImageName");
            return Err(fail("InvalidImageName", message));
        }
        let name = image::with_tag(asked);
        let policy = image::policy(word, asked);
        let found = match self.shared.runtime.image(&name).await {
            Ok(found) => found,
            Err(RuntimeError::Unavailable(_)) => return Ok(None),
            Err(error) => {
                let message = format!("Failed to inspect image \"{asked}\": {error}");
                self.event(Some(unit), true, "InspectFailed", &message);
                self.event(Some(unit), true, "Failed", "Error: ImageInspectError");
                return Err(fail("ImageInspectError", message));
            }
        };
        let never = || {
            let message = own_images::missing(asked)
                .unwrap_or_else(|| format!("Container image \"{asked}\" is not present with pull policy of Never"));
            self.event(Some(unit), true, "ErrImageNeverPull", &message);
            self.event(Some(unit), true, "Failed", "Error: ErrImageNeverPull");
            fail("ErrImageNeverPull", message)
        };
        let decision = image::decide(policy, found.is_some());
        if decision == PullDecision::Refuse {
            return Err(never());
        }
        let credentials = self.credentials(unit, asked, decision, found.as_ref()).await;
        if let (PullDecision::Use, Some(found)) = (decision, found)
            && self.may_use(asked, &found, credentials.as_deref().unwrap_or_default())
        {
            let text = format!("Container image \"{asked}\" already present on machine and can be accessed by the pod");
            self.event(Some(unit), false, "Pulled", &text);
            return Ok(Some(found));
        }
        if policy == image::PullPolicy::Never {
            // That it is there is none of this pod's business.
            return Err(never());
        }
        let pulled = match credentials {
            Ok(credentials) => self.pull(unit, asked, &name, credentials).await,
            Err(problem) => Err(Trouble::Pull(problem)),
        };
        match pulled {
            Ok(found) => Ok(Some(found)),
            Err(Trouble::Engine) => Ok(None),
            Err(Trouble::Pull(message)) => {
                self.report_missing_secrets().await;
                self.event(Some(unit), true, "Failed", &format!("Failed to pull image \"{asked}\": {message}"));
                self.event(Some(unit), true, "Failed", "Error: ErrImagePull");
                Err(fail("ErrImagePull", message))
            }
        }
    }

    /// Reports what came of looking for an image, or of fetching it.
    pub(super) fn report_image(&self, begun: Begun, container: &str, found: &Result<Option<ImageInfo>, StartFailure>) {
        begun.end(|| {
            let message = match found {
                Ok(Some(image)) => format!("{} bytes", image.size),
                Ok(None) => "the container engine is not responding".to_owned(),
                Err(failure) => failure.message.clone(),
            };
            Step { failed: !matches!(found, Ok(Some(_))), message, ..report::step(&self.pod, Stage::Image, container) }
        });
    }

    fn may_use(&self, asked: &str, found: &ImageInfo, own: &[Candidate]) -> bool {
        let access = self.shared.images.access(&found.id, &registry_auth::repository(asked));
        let own: Vec<_> = own.iter().map(|candidate| candidate.source.clone()).collect();
        access::may_use(access.as_ref(), &own)
    }

    /// The pod's credentials for the image, read only where they matter.
    async fn credentials(
        &self,
        unit: &Unit<'_>,
        asked: &str,
        decision: PullDecision,
        found: Option<&ImageInfo>,
    ) -> Result<Vec<Candidate>, String> {
        if decision == PullDecision::Use && found.is_some_and(|found| self.may_use(asked, found, &[])) {
            return Ok(Vec::new());
        }
        let (secrets, _) = api::pull_secrets(self.shared.api.as_ref(), &self.pod).await;
        registry_auth::candidates(asked, &secrets).inspect_err(|problem| {
            tracing::info!(pod = %view::full_name(&self.pod), container = unit.name(), problem, "cannot read image pull credentials");
        })
    }

    async fn report_missing_secrets(&self) {
        let (_, missing) = api::pull_secrets(self.shared.api.as_ref(), &self.pod).await;
        if !missing.is_empty() {
            let text = format!(
                "Unable to retrieve some image pull secrets ({}); attempting to pull the image may not succeed.",
                missing.join(", ")
            );
            self.event(None, true, "FailedToRetrieveImagePullSecret", &text);
        }
    }

    async fn pull(
        &self,
        unit: &Unit<'_>,
        asked: &str,
        name: &str,
        credentials: Vec<Candidate>,
    ) -> Result<ImageInfo, Trouble> {
        self.event(Some(unit), false, "Pulling", &format!("Pulling image \"{asked}\""));
        let asked_at = tokio::time::Instant::now();
        let _turn = self.shared.pulls.acquire().await;
        let began = tokio::time::Instant::now();
        let mut problems: Vec<String> = Vec::new();
        let mut tries: Vec<_> = credentials.into_iter().map(|own| (Some(own.auth), Some(own.source))).collect();
        let of_kubelet = self.shared.storage.csi.as_ref().map(|csi| csi.paths.root().join("config.json"));
        let of_kubelet = self.shared.storage.kubelet_file("config.json").or(of_kubelet);
        for path in self.shared.logins.iter().chain(&of_kubelet) {
            match Self::node_credentials(path, asked).await {
                // Without a source: every pod of the node may use what these fetch.
                Ok(of_node) => tries.extend(of_node.into_iter().map(|auth| (Some(auth), None))),
                Err(problem) => problems.push(problem),
            }
        }
        // Pull anonymously only if no credentials match.
        if tries.is_empty() {
            tries.push((None, None));
        }
        for (auth, source) in tries {
            match self.fetch(name, auth.as_ref()).await {
                Ok(image) => {
                    let repository = registry_auth::repository(asked);
                    self.shared.images.fetched(&image.id, &repository, source.as_ref());
                    let text = format!(
                        "Successfully pulled image \"{asked}\" in {} ({} including waiting). Image size: {} bytes.",
                        short(began.elapsed()),
                        short(asked_at.elapsed()),
                        image.size
                    );
                    self.event(Some(unit), false, "Pulled", &text);
                    return Ok(image);
                }
                Err(RuntimeError::Unavailable(_)) => return Err(Trouble::Engine),
                Err(error) => problems.push(error.to_string()),
            }
        }
        Err(Trouble::Pull(aggregate(problems).unwrap_or_default()))
    }

    /// From a file in the format of Docker's `config.json`. Read for every pull, so that a renewed token counts at once.
    async fn node_credentials(path: &std::path::Path, image: &str) -> Result<Vec<RegistryAuth>, String> {
        let found = match tokio::fs::read_to_string(path).await {
            // The mount point of a file that is no longer mounted.
            Ok(text) if text.is_empty() => Ok(Vec::new()),
            Ok(text) => registry_auth::of_node(image, &text),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(Vec::new()),
            Err(error) => Err(error.to_string()),
        };
        found.map_err(|problem| format!("{}: {problem}", path.display()))
    }

    async fn fetch(&self, name: &str, auth: Option<&RegistryAuth>) -> Result<ImageInfo, RuntimeError> {
        let progress = self.progress.clone();
        let pulled = self.shared.runtime.pull_image(name, auth, &move |line| progress(line)).await?;
        self.shared.images_changed.store(true, std::sync::atomic::Ordering::Relaxed);
        Ok(pulled)
    }
}

fn short(took: Duration) -> String {
    if took < Duration::from_secs(1) { format!("{}ms", took.as_millis()) } else { format!("{:.3}s", took.as_secs_f64()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_read_as_go_writes_them() {
        assert_eq!(short(Duration::from_millis(25)), "25ms");
        assert_eq!(short(Duration::from_millis(1250)), "1.250s");
    }
}
