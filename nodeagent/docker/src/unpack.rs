//! Unpacks an image by creating a container, exporting it and removing it.
//!
//! The engine hides a few paths in every container with files of its own. Those are restored from the image's layers.

use std::collections::HashMap;
use std::io::{self, Read};
use std::path::Path;

use balsa_nodeagent_runtime::{RuntimeError, RuntimeResult};
use bollard::models::ContainerCreateBody;
use bollard::query_parameters::CreateContainerOptionsBuilder;
use bytes::{Buf as _, Bytes};
use futures::{Stream, StreamExt as _};
use tokio::sync::mpsc;

use super::error::{self, Op};
use super::{Docker, START, hidden_files, names};

/// Number of buffered chunks before the sender blocks.
const QUEUE: usize = 16;

impl Docker {
    pub(super) async fn unpack(&self, image: &str, into: &Path) -> RuntimeResult<()> {
        let plain: String = image.chars().filter(char::is_ascii_alphanumeric).collect();
        let name = format!("balsa_unpack_{}_{}_{plain}", self.inner.config.cluster, self.inner.config.node);
        // Remove a container left by an interrupted unpack.
        self.remove(&name).await?;
        let api = &self.engine().await?.api;
        let labels = [(names::CLUSTER, &self.inner.config.cluster), (names::NODE, &self.inner.config.node)];
        let body = ContainerCreateBody {
            image: Some(image.to_owned()),
            // Never run, but Docker requires a command.
            cmd: Some(vec!["none".to_owned()]),
            labels: Some(labels.into_iter().map(|(key, value)| (key.to_owned(), value.clone())).collect::<HashMap<_, _>>()),
            network_disabled: Some(true),
            ..ContainerCreateBody::default()
        };
        let options = CreateContainerOptionsBuilder::new().name(&name).build();
        let made = self.call(Op::Create, START, api.create_container(Some(options), body)).await?;
        let folder = into.to_owned();
        let read = read_out(api.export_container(&made.id), move |archive| write(archive, &folder)).await;
        self.remove(&made.id).await?;
        read?;
        let folder = into.to_owned();
        read_out(api.export_image(image, None::<bollard::query_parameters::ExportImageOptions>), move |saved| {
            write(hidden_files::restore(saved, &folder)?.as_slice(), &folder)
        })
        .await
    }
}

/// Hands an archive from the engine to blocking code.
async fn read_out(
    archive: impl Stream<Item = Result<Bytes, bollard::errors::Error>>,
    consume: impl FnOnce(Pieces) -> io::Result<()> + Send + 'static,
) -> RuntimeResult<()> {
    let mut archive = std::pin::pin!(archive);
    let (sender, receiver) = mpsc::channel(QUEUE);
    let writing = tokio::task::spawn_blocking(move || consume(Pieces { receiver, now: Bytes::new() }));
    let mut problem = None;
    while let Some(piece) = archive.next().await {
        match piece {
            // The receiver is gone after a disk error.
            Ok(piece) => {
                if sender.send(piece).await.is_err() {
                    break;
                }
            }
            Err(error) => {
                problem = Some(error::from_engine(Op::Other, error));
                break;
            }
        }
    }
    drop(sender);
    let written = writing.await.map_err(|error| RuntimeError::Other(error.to_string()))?;
    match problem {
        Some(problem) => Err(problem),
        None => written.map_err(|error| RuntimeError::Other(format!("cannot write the image's files: {error}"))),
    }
}

pub(crate) fn write(pieces: impl Read, folder: &Path) -> io::Result<()> {
    let mut archive = tar::Archive::new(pieces);
    archive.set_preserve_permissions(true);
    archive.set_preserve_ownerships(true);
    archive.set_overwrite(true);
    archive.unpack(folder)
}

/// The archive as it arrives.
struct Pieces {
    receiver: mpsc::Receiver<Bytes>,
    now: Bytes,
}

impl Read for Pieces {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        while self.now.is_empty() {
            match self.receiver.blocking_recv() {
                Some(piece) => self.now = piece,
                None => return Ok(0),
            }
        }
        let length = into.len().min(self.now.len());
        self.now.copy_to_slice(&mut into[..length]);
        Ok(length)
    }
}
