//! A container's log, from the engine.

use std::time::{Duration, Instant};

use balsa_nodeagent_runtime::{LogOptions, Output, RuntimeError, RuntimeResult};
use bytes::{Bytes, BytesMut};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use jiff::Timestamp;
use tokio::sync::mpsc;

use super::Docker;
use super::error::Op;
use super::follow::Sent;
use super::frames::Demultiplexer;

/// Number of buffered chunks before the sender blocks.
const QUEUE: usize = 32;

/// The backlog is read in rounds until one has fewer lines than this; then the log is followed.
const FEW: usize = 1000;
/// A followed log that gives [`FEW`] lines without such a pause has a backlog again.
const PAUSE: Duration = Duration::from_millis(20);

impl Docker {
    pub(super) async fn read_logs(&self, id: &str, options: &LogOptions) -> RuntimeResult<mpsc::Receiver<RuntimeResult<Output>>> {
        let found = self.inspect(id).await?;
        let terminal = found.config.and_then(|config| config.tty).unwrap_or(false);
        let id = found.id.unwrap_or_else(|| id.to_owned());
        let (sender, receiver) = mpsc::channel(QUEUE);
        // Docker does not frame the lines of a terminal.
        if options.follow && !terminal {
            let skips_at_exit = found.log_path.is_some_and(|path| path.ends_with("/ctr.log"));
            let follower =
                Follower { docker: self.clone(), id, options: options.clone(), skips_at_exit, sent: Sent::default(), sender };
            let (first, follows) = follower.next(None, usize::MAX);
            let body = self.open_log(&follower.id, &first).await?;
            tokio::spawn(follower.run(body, follows));
        } else {
            let body = self.open_log(&id, options).await?;
            tokio::spawn(forward(body, terminal, options.timestamps, sender));
        }
        Ok(receiver)
    }

    async fn open_log(&self, id: &str, options: &LogOptions) -> RuntimeResult<Incoming> {
        let prefix = &self.engine().await?.prefix;
        self.inner.wire.get(Op::Other, &format!("{prefix}/containers/{id}/logs?{}", query(options))).await
    }
}

/// Follows a log without gaps and repetitions. Engines pass over lines while a follower is far behind: Docker when it rotates a file,
/// and Podman when the container exits. So it is followed only while little is left to read.
struct Follower {
    docker: Docker,
    id: String,
    options: LogOptions,
    /// The file is conmon's. Others stay followed through a burst, since each round reads all their files again.
    skips_at_exit: bool,
    sent: Sent,
    sender: mpsc::Sender<RuntimeResult<Output>>,
}

impl Follower {
    /// The next request, and whether it follows. `since`: the resume point; `lines`: the size of the last round.
    fn next(&self, since: Option<Timestamp>, lines: usize) -> (LogOptions, bool) {
        let tail_lines = self.options.tail_lines.filter(|_| since.is_none());
        let follow = lines < FEW || tail_lines == Some(0);
        (LogOptions { follow, timestamps: true, tail_lines, since: since.or(self.options.since), ..self.options }, follow)
    }

    async fn run(mut self, mut body: Incoming, mut follows: bool) {
        let mut lines = Lines::default();
        loop {
            let Ok(count) = self.pass_on(body, &mut lines, follows && self.skips_at_exit).await else { return };
            if follows && !self.skips_at_exit {
                return;
            }
            let since = self.sent.resume();
            if follows && count < FEW {
                // Its last lines may have been passed over. The container may also be gone by now.
                let rest = LogOptions { follow: false, ..self.next(since, count).0 };
                if let Ok(body) = self.docker.open_log(&self.id, &rest).await {
                    self.pass_on(body, &mut lines, false).await.ok();
                }
                return;
            }
            let options;
            (options, follows) = self.next(since, count);
            body = match self.docker.open_log(&self.id, &options).await {
                Ok(body) => body,
                Err(error) => {
                    let _ = self.sender.send(Err(error)).await;
                    return;
                }
            };
        }
    }

    /// Forwards new lines and returns their count. With `ends_at_burst`, only those since the last pause count, and it stops at [`FEW`].
    /// `Err`: stop sending.
    async fn pass_on(&mut self, mut body: Incoming, lines: &mut Lines, ends_at_burst: bool) -> Result<usize, ()> {
        let mut demultiplexer = Demultiplexer::new(false);
        let mut frame = BytesMut::new();
        let mut count = 0;
        while !ends_at_burst || count < FEW {
            let asked = Instant::now();
            let Some(data) = next_data(&mut body, &self.sender).await? else { break };
            if ends_at_burst && asked.elapsed() >= PAUSE {
                count = 0;
            }
            demultiplexer.push(&data);
            while let Some(piece) = demultiplexer.next_piece() {
                let (bytes, is_error) = match piece.output {
                    Output::Stdout(bytes) => (bytes, false),
                    Output::Stderr(bytes) => (bytes, true),
                };
                frame.extend_from_slice(&bytes);
                if !piece.ends_frame {
                    continue;
                }
                let line = frame.split().freeze();
                let text = without_time(&line);
                if written_at(&line).is_some_and(|at| self.sent.is_repeated(is_error, at, &text)) {
                    continue;
                }
                count += 1;
                let wrap = |bytes| if is_error { Output::Stderr(bytes) } else { Output::Stdout(bytes) };
                let output = if self.options.timestamps { lines.mend(wrap(line), true) } else { wrap(text) };
                self.sender.send(Ok(output)).await.map_err(drop)?;
            }
        }
        Ok(count)
    }
}

/// The next bytes; `None` at the end. `Err`: the log broke off, which was reported, or its reader has gone.
async fn next_data(body: &mut Incoming, sender: &mpsc::Sender<RuntimeResult<Output>>) -> Result<Option<Bytes>, ()> {
    let frame = tokio::select! {
        frame = body.frame() => frame,
        () = sender.closed() => return Err(()),
    };
    match frame.transpose() {
        Ok(frame) => Ok(frame.map(|frame| frame.into_data().unwrap_or_default())),
        Err(error) => {
            let error = RuntimeError::Unavailable(format!("log stream failed: {error}"));
            let _ = sender.send(Err(error)).await;
            Err(())
        }
    }
}

fn query(options: &LogOptions) -> String {
    let both = !options.stdout && !options.stderr;
    let mut query = format!(
        "follow={}&timestamps={}&stdout={}&stderr={}",
        u8::from(options.follow),
        u8::from(options.timestamps),
        u8::from(options.stdout || both),
        u8::from(options.stderr || both),
    );
    let tail = options.tail_lines.map_or_else(|| "all".to_owned(), |lines| lines.to_string());
    query.push_str(&format!("&tail={tail}"));
    if let Some(since) = options.since {
        query.push_str(&format!("&since={}.{:09}", since.as_second(), since.subsec_nanosecond()));
    }
    query
}

async fn forward(mut body: Incoming, terminal: bool, timestamps: bool, sender: mpsc::Sender<RuntimeResult<Output>>) {
    let mut demultiplexer = Demultiplexer::new(terminal);
    let mut lines = Lines::default();
    while let Ok(Some(data)) = next_data(&mut body, &sender).await {
        demultiplexer.push(&data);
        while let Some(piece) = demultiplexer.next_piece() {
            let output = if timestamps { lines.mend(piece.output, piece.starts_frame) } else { piece.output };
            if sender.send(Ok(output)).await.is_err() {
                return;
            }
        }
    }
}

/// The engine cuts lines at 16 KiB, and puts a time before every part. Only the first is wanted.
#[derive(Debug, Default)]
struct Lines {
    stdout_is_open: bool,
    stderr_is_open: bool,
}

impl Lines {
    fn mend(&mut self, output: Output, starts_frame: bool) -> Output {
        let (bytes, is_open) = match &output {
            Output::Stdout(bytes) => (bytes, &mut self.stdout_is_open),
            Output::Stderr(bytes) => (bytes, &mut self.stderr_is_open),
        };
        let continues = starts_frame && *is_open;
        *is_open = !bytes.ends_with(b"\n");
        let bytes = if continues { without_time(bytes) } else { bytes.clone() };
        match output {
            Output::Stdout(_) => Output::Stdout(bytes),
            Output::Stderr(_) => Output::Stderr(bytes),
        }
    }
}

/// `2026-01-01T00:00:00.000000000Z ` at the front: the time, and where the text begins.
fn time(bytes: &Bytes) -> Option<(Timestamp, usize)> {
    let space = bytes.iter().take(40).position(|byte| *byte == b' ')?;
    let time = std::str::from_utf8(&bytes[..space]).ok()?.parse().ok()?;
    Some((time, space + 1))
}

fn written_at(bytes: &Bytes) -> Option<Timestamp> {
    time(bytes).map(|(time, _)| time)
}

fn without_time(bytes: &Bytes) -> Bytes {
    time(bytes).map_or_else(|| bytes.clone(), |(_, text)| bytes.slice(text..))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_become_a_query() {
        assert_eq!(query(&LogOptions::default()), "follow=0&timestamps=0&stdout=1&stderr=1&tail=all");
        let options = LogOptions {
            follow: true,
            timestamps: true,
            tail_lines: Some(5),
            since: "2026-01-01T00:00:00.000000007Z".parse().ok(),
            stdout: false,
            stderr: true,
        };
        assert_eq!(query(&options), "follow=1&timestamps=1&stdout=0&stderr=1&tail=5&since=1767225600.000000007");
    }

    #[test]
    fn a_long_line_has_one_time() {
        let mut lines = Lines::default();
        let mut mended = |text: &'static str| match lines.mend(Output::Stdout(Bytes::from_static(text.as_bytes())), true) {
            Output::Stdout(bytes) | Output::Stderr(bytes) => String::from_utf8_lossy(&bytes).into_owned(),
        };
        assert_eq!(mended("2026-01-01T00:00:00.000000000Z first"), "2026-01-01T00:00:00.000000000Z first");
        assert_eq!(mended("2026-01-01T00:00:00.000000000Z second\n"), "second\n");
        assert_eq!(mended("2026-01-01T00:00:01.000000000Z third\n"), "2026-01-01T00:00:01.000000000Z third\n");
    }
}
