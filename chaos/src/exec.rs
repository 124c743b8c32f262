//! A command in a user's container, run through the engine so that faults in the API do not reach it.

use std::cell::RefCell;
use std::io;
use std::pin::Pin;
use std::rc::Rc;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use bollard::container::LogOutput;
use bollard::exec::{CreateExecOptions, StartExecResults};
use bytes::Bytes;
use futures::future::join_all;
use futures::{Stream, StreamExt as _};
use tokio::io::{AsyncWrite, AsyncWriteExt as _};
use tokio_util::codec::{FramedRead, LinesCodec};
use tokio_util::io::StreamReader;

use crate::cluster::{Cluster, retry};
use crate::injectors::Injector;
use crate::order::{Action, Details, Order};

/// The longest line of a client, such as the read of a set.
pub const MAX_LINE: usize = 4 << 20;
/// How much of the other output is kept.
const TAIL: usize = 2000;
/// The engine may learn the exit code only after the output has ended.
const EXIT_CODE_TIMEOUT: Duration = Duration::from_secs(15);

type Output = Pin<Box<dyn Stream<Item = io::Result<Bytes>>>>;

/// Dropping it closes the command's input.
pub struct Exec {
    id: String,
    input: Pin<Box<dyn AsyncWrite + Send>>,
    lines: FramedRead<StreamReader<Output, Bytes>, LinesCodec>,
    tail: Rc<RefCell<Vec<u8>>>,
}

impl Exec {
    /// With `has_lines`, the standard output is read by [`Self::line`]; all other output goes to [`Self::tail`].
    pub async fn start(cluster: &Cluster, container: &str, command: &[String], has_lines: bool) -> Result<Self> {
        let docker = &cluster.docker;
        let (attach_stdin, attach_stdout, attach_stderr) = (Some(has_lines), Some(true), Some(true));
        let options =
            CreateExecOptions { attach_stdin, attach_stdout, attach_stderr, cmd: Some(command.to_vec()), ..Default::default() };
        let id = docker.create_exec(container, options).await?.id;
        cluster.execs.lock().insert(id.clone());
        let StartExecResults::Attached { output, input } = docker.start_exec(&id, None).await? else {
            bail!("the engine did not attach")
        };
        let tail = Rc::<RefCell<Vec<u8>>>::default();
        let kept = tail.clone();
        let output: Output = Box::pin(output.filter_map(move |part| {
            std::future::ready(match part {
                Ok(LogOutput::StdOut { message }) if has_lines => Some(Ok(message)),
                Ok(other) => {
                    let mut tail = kept.borrow_mut();
                    tail.extend_from_slice(&other.into_bytes());
                    *tail = tail[tail.len().saturating_sub(TAIL)..].to_vec();
                    None
                }
                Err(error) => Some(Err(io::Error::other(error))),
            })
        }));
        Ok(Self { id, input, lines: FramedRead::new(StreamReader::new(output), LinesCodec::new_with_max_length(MAX_LINE)), tail })
    }

    pub async fn send(&mut self, line: &str) -> io::Result<()> {
        self.input.write_all(format!("{line}\n").as_bytes()).await?;
        self.input.flush().await
    }

    /// `None` when the command has exited. Cancel safe.
    pub async fn line(&mut self) -> Option<Result<String, String>> {
        match self.lines.next().await? {
            Ok(line) => Some(Ok(line)),
            Err(tokio_util::codec::LinesCodecError::Io(error)) if error.kind() != io::ErrorKind::InvalidData => None,
            Err(_) => Some(Err(format!("it is not UTF-8, or longer than {} MiB", MAX_LINE >> 20))),
        }
    }

    /// The end of its output.
    pub fn tail(&self) -> String {
        String::from_utf8_lossy(&self.tail.borrow()).trim().replace("\r\n", "\n")
    }

    /// Waits for its exit code.
    pub async fn wait(&mut self, cluster: &Cluster) -> Result<i64> {
        while self.line().await.is_some() {}
        let exited = async || cluster.docker.inspect_exec(&self.id).await?.exit_code.context("the engine reports no exit code");
        let code = retry(EXIT_CODE_TIMEOUT, exited).await?;
        cluster.execs.lock().remove(&self.id);
        Ok(code)
    }
}

/// Kills the commands that still run a moment after their input was closed. The engine has no call for that.
pub async fn stop_commands(cluster: &Cluster) -> Result<()> {
    let (ids, mut running) = (std::mem::take(&mut *cluster.execs.lock()), Vec::new());
    let have_exited = async || {
        let found = join_all(ids.iter().map(|id| cluster.docker.inspect_exec(id))).await.into_iter().flatten();
        running = found.filter(|exec| exec.running == Some(true)).filter_map(|exec| exec.container_id.zip(exec.pid)).collect();
        running.is_empty().then_some(()).context("some run")
    };
    if retry(Duration::from_secs(1), have_exited).await.is_err() {
        let order = Order { details: Details::Commands(running), ..Order::new("stop".to_owned(), Action::Stop, Vec::new()) };
        Injector::start(cluster, &order).await?.measurement().await?;
    }
    Ok(())
}
