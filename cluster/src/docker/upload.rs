//! Copying files into a container, and images into the engine, through its API, which needs no shared folder.

use std::path::Path;

use anyhow::{Context as _, Result};
use bollard::query_parameters::{UploadToContainerOptions, UploadToContainerOptionsBuilder};
use tokio::io::AsyncReadExt as _;
use tokio_util::io::ReaderStream;

use crate::docker::engine::Engine;
use crate::support::archive::Builder;

fn at_root() -> UploadToContainerOptions {
    UploadToContainerOptionsBuilder::default().path("/").build()
}

/// Unpacks a tar archive in the container's root.
pub fn archive(engine: &Engine, container: &str, tar: Vec<u8>) -> Result<()> {
    let body = bollard::body_full(tar.into());
    engine.call("copying files to the engine", async |api| api.upload_to_container(container, Some(at_root()), body).await)
}

/// Copies a file of any size to `path`.
pub fn file(engine: &Engine, container: &str, file: &Path, path: &str) -> Result<()> {
    let content = std::fs::File::open(file).with_context(|| format!("cannot read {}", file.display()))?;
    let size = content.metadata()?.len();
    let mut header = Builder::header(tar::EntryType::Regular, 0o600, size);
    header.set_path(path.trim_start_matches('/'))?;
    header.set_cksum();
    // A tar archive fills its last block, and ends with two empty ones.
    let end = tokio::io::repeat(0).take(size.next_multiple_of(512) - size + 1024);
    let tar = std::io::Cursor::new(*header.as_bytes()).chain(tokio::fs::File::from_std(content).take(size)).chain(end);
    let body = bollard::body_try_stream(ReaderStream::with_capacity(tar, 1 << 20));
    engine.call("copying a file to the engine", async |api| api.upload_to_container(container, Some(at_root()), body).await)
}

/// Loads the images of an archive of any size, which may be a pipe.
pub fn images(engine: &Engine, archive: &Path) -> Result<()> {
    let file = tokio::fs::File::from_std(std::fs::File::open(archive)?);
    engine.load_stream(ReaderStream::with_capacity(file, 1 << 20))
}
