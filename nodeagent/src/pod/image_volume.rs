//! Volumes that are the files of an image (`volumes[].image`): fetched as a container's image is, unpacked once per node,
//! mounted read-only, and forgotten with the last pod that uses them.
//!
//! ```text
//! STATE/images/files/ID/         the files; there as a whole or not at all
//! STATE/images/users/ID/UID      pods that use them, as empty files
//! ```

use std::path::{Path, PathBuf};

use balsa_process::task;

use super::execute::Executor;
use super::observed::StartFailure;
use super::shared::Shared;
use crate::clock;
use crate::runtime::ImageInfo;
use crate::view::{self, Unit};

/// An image's identifier as a file's name.
fn file_name(id: &str) -> String {
    id.rsplit(':').next().unwrap_or(id).chars().filter(char::is_ascii_alphanumeric).collect()
}

fn folders(state: &Path, id: &str) -> (PathBuf, PathBuf) {
    let images = state.join("images");
    (images.join("files").join(file_name(id)), images.join("users").join(file_name(id)))
}

impl Executor {
    /// Has the image volumes that a container mounts ready; `false` where the engine does not answer.
    pub(super) async fn image_volumes(&self, unit: &Unit<'_>) -> Result<bool, StartFailure> {
        let spec = view::spec(&self.pod);
        let mounted = |name: &str| unit.container.volume_mounts.iter().flatten().any(|mount| mount.name == name);
        for volume in spec.volumes.iter().flatten().filter(|volume| mounted(&volume.name)) {
            let Some(source) = &volume.image else { continue };
            let asked = source.reference.as_deref().unwrap_or_default();
            let Some(image) = self.image(unit, asked, source.pull_policy.as_deref()).await? else { return Ok(false) };
            let path = self.unpacked(&image).await.map_err(|problem| {
                let message = format!("failed to mount image volume \"{}\": {problem}", volume.name);
                self.event(Some(unit), true, "Failed", &format!("Error: {message}"));
                StartFailure {
                    reason: "CreateContainerError".to_owned(),
                    message,
                    at: clock::now(),
                    id: None,
                    spec_hash: view::spec_hash(&unit.container),
                    instance: None,
                }
            })?;
            self.volumes.put_image(&volume.name, path);
        }
        Ok(true)
    }

    /// The folder with the files of an image; this pod counts as one that uses it.
    async fn unpacked(&self, image: &ImageInfo) -> Result<PathBuf, String> {
        let (files, users) = folders(self.shared.layout.state(), &image.id);
        if self.shared.hollow {
            return Ok(files);
        }
        let say = |error: std::io::Error| error.to_string();
        // One at a time: two pods want one image's files once.
        let _turn = self.shared.unpacking.lock().await;
        tokio::fs::create_dir_all(&users).await.map_err(say)?;
        tokio::fs::write(users.join(view::uid(&self.pod)), "").await.map_err(say)?;
        if tokio::fs::try_exists(&files).await.map_err(say)? {
            return Ok(files);
        }
        let new = files.with_extension("new");
        // What an agent left that was killed while it wrote.
        let _ = tokio::fs::remove_dir_all(&new).await;
        tokio::fs::create_dir_all(&new).await.map_err(say)?;
        self.shared.runtime.unpack_image(&image.id, &new).await.map_err(|error| error.to_string())?;
        tokio::fs::rename(&new, &files).await.map_err(say)?;
        Ok(files)
    }
}

/// Releases the image volumes of a removed pod, and deletes the files that no other pod uses.
pub(super) async fn release(shared: &Shared, uid: &str) {
    if shared.hollow {
        return;
    }
    let (state, user) = (shared.layout.state().to_owned(), uid.to_owned());
    let _turn = shared.unpacking.lock().await;
    let forgotten = task::spawn_blocking(move || forget(&state, &user)).await;
    if let Err(error) = forgotten.map_err(std::io::Error::other).and_then(|result| result) {
        tracing::warn!(uid, %error, "cannot remove image volume files");
    }
}

fn forget(state: &Path, uid: &str) -> std::io::Result<()> {
    let images = state.join("images");
    let Ok(users) = std::fs::read_dir(images.join("users")) else { return Ok(()) };
    for of_image in users.flatten() {
        if std::fs::remove_file(of_image.path().join(uid)).is_err() {
            continue;
        }
        // Fails where another pod uses it.
        if std::fs::remove_dir(of_image.path()).is_ok() {
            std::fs::remove_dir_all(images.join("files").join(of_image.file_name()))?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_go_with_the_last_pod() {
        let state = tempfile::tempdir().unwrap();
        let (files, users) = folders(state.path(), "sha256:ab/../c");
        assert!(files.ends_with("images/files/abc"), "{files:?}");
        std::fs::create_dir_all(files.join("etc")).unwrap();
        std::fs::create_dir_all(&users).unwrap();
        for uid in ["one", "two"] {
            std::fs::write(users.join(uid), "").unwrap();
        }
        forget(state.path(), "three").unwrap();
        forget(state.path(), "one").unwrap();
        assert!(files.exists());
        forget(state.path(), "two").unwrap();
        assert!(!files.exists() && !users.exists());
    }
}
