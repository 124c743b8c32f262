//! exec and attach: a client's channels, in a WebSocket or in SPDY, joined to a process on a node.
//!
//! The node has started the process before the client sees its 101, so that an old client too gets a proper error; a
//! client whose protocol has a `Status` channel gets the error there, as Kubernetes does it.

use std::pin::pin;
use std::time::Duration;

use balsa_proto::node::stream_input::Input;
use balsa_proto::node::stream_output::Output;
use balsa_proto::node::{Closed, Resize, StreamInput, StreamOutput};
use bytes::Bytes;
use futures::{SinkExt as _, StreamExt as _};
use tokio::sync::mpsc;
use tokio::time::{Instant, interval_at, timeout, timeout_at};
use tokio_tungstenite::tungstenite::Message;
use tonic::{Code, Status};

use super::channels::{self, Framing, Incoming, Version};
use super::node::Terminal;
use super::query::TerminalOptions;
use super::socket::{DELIVERY, PING, Sink, Socket, Source, goodbye, pieces};
use super::spdy::headers::value;
use super::spdy::session::{Outgoing, Session, Stream};
use super::status::Outcome;

/// Protocols inside SPDY, and whether they end in a `Status`.
pub const SPDY_PROTOCOLS: &[&str] = &["v4.channel.k8s.io", "v3.channel.k8s.io", "v2.channel.k8s.io", "channel.k8s.io"];

/// How long a client may take to open the streams that it asked for.
const STREAMS: Duration = Duration::from_secs(30);

/// How long the answer to a client's Close waits for the process to end: the client may look for its data right after it.
const CLOSE_DELAY: Duration = Duration::from_secs(2);

/// What a failure to start means to the client.
pub fn failure(status: &Status) -> String {
    match status.code() {
        Code::NotFound | Code::FailedPrecondition => format!("unable to upgrade connection: {}", status.message()),
        _ => status.message().to_owned(),
    }
}

fn message(input: Input) -> StreamInput {
    StreamInput { input: Some(input) }
}

/// Serves a WebSocket until either side ends.
pub async fn websocket(socket: Socket, framing: Framing, opened: Result<Terminal, Status>, options: &TerminalOptions) {
    let (mut sink, mut source) = socket.split();
    let outcome = match opened {
        Err(status) => Outcome::Failed(failure(&status)),
        Ok(Terminal { input, mut output }) => {
            greet(&mut sink, framing, options).await;
            tokio::select! {
                outcome = outputs(&mut sink, framing, &mut output, options) => outcome,
                has_sent_input = inputs(&mut source, framing, input, options) => {
                    if has_sent_input {
                        return deliver_rest(sink, source, output, options).await;
                    }
                    drop(output);
                    return goodbye(sink, source).await;
                }
            }
        }
    };
    let text = if framing.version == Version::V1 { outcome.text().into_bytes() } else { outcome.to_json() };
    if !text.is_empty() {
        let _ = sink.send(framing.message(channels::ERROR, &text)).await;
    }
    goodbye(sink, source).await;
}

/// The client has closed, which before v5 is the only way to end the input. Dropping the node's stream now would drop the
/// input that is still on its way.
async fn deliver_rest(sink: Sink, source: Source, mut output: tonic::Streaming<StreamOutput>, options: &TerminalOptions) {
    let mut ended = pin!(async { while let Ok(Some(_)) = output.message().await {} });
    let has_ended = timeout(CLOSE_DELAY, &mut ended).await.is_ok();
    goodbye(sink, source).await;
    // A terminal passes on no end of input, so its process may never end.
    if !has_ended && !options.tty {
        let _ = timeout(DELIVERY, ended).await;
    }
}

/// As in Kubernetes, an empty message on the lowest channel that is written to says that the process runs.
async fn greet(sink: &mut Sink, framing: Framing, options: &TerminalOptions) {
    let channel = match (options.stdout, options.stderr) {
        (true, _) => channels::STDOUT,
        (false, true) => channels::STDERR,
        (false, false) => channels::ERROR,
    };
    let _ = sink.send(framing.message(channel, b"")).await;
}

/// From the process to the client. A client that is gone is left to [`inputs`], which first reads what it has sent.
async fn outputs(
    sink: &mut Sink,
    framing: Framing,
    output: &mut tonic::Streaming<StreamOutput>,
    options: &TerminalOptions,
) -> Outcome {
    let mut ping = interval_at(Instant::now() + PING, PING);
    loop {
        let sent = tokio::select! {
            next = output.message() => match next_step(next, options) {
                Step::Out(stderr, data) => {
                    let channel = if stderr { channels::STDERR } else { channels::STDOUT };
                    let messages = pieces(data).map(|piece| Ok(framing.message(channel, &piece)));
                    sink.send_all(&mut futures::stream::iter(messages)).await
                }
                Step::Nothing => continue,
                Step::End(outcome) => return outcome,
            },
            _ = ping.tick() => sink.send(Message::Ping(Bytes::new())).await,
        };
        if sent.is_err() {
            // The process may never read its input, and then `inputs` never ends.
            let _ = timeout(DELIVERY, async { while let Ok(Some(_)) = output.message().await {} }).await;
            return Outcome::Failed("the client is gone".to_owned());
        }
    }
}

enum Step {
    /// Standard error or not, and the bytes.
    Out(bool, Bytes),
    Nothing,
    End(Outcome),
}

fn next_step(next: Result<Option<StreamOutput>, Status>, options: &TerminalOptions) -> Step {
    match next {
        Ok(Some(message)) => match message.output {
            Some(Output::Stdout(data)) if options.stdout && !data.is_empty() => Step::Out(false, data),
            Some(Output::Stderr(data)) if options.stderr && !data.is_empty() => Step::Out(true, data),
            Some(Output::Exit(exit)) if !exit.message.is_empty() => Step::End(Outcome::Failed(exit.message)),
            Some(Output::Exit(exit)) if exit.code == 0 => Step::End(Outcome::Success),
            Some(Output::Exit(exit)) => {
                Step::End(Outcome::ExitCode { command: options.command.clone(), code: exit.code })
            }
            Some(Output::Stdout(_) | Output::Stderr(_) | Output::Started(_)) | None => Step::Nothing,
        },
        // An attach has no exit code; an exec has.
        Ok(None) if options.command.is_empty() => Step::End(Outcome::Success),
        Ok(None) => {
            Step::End(Outcome::Failed("the node agent ended the stream before the command had ended".to_owned()))
        }
        Err(status) => Step::End(Outcome::Failed(format!("lost the node agent: {}", status.message()))),
    }
}

/// From the client to the process, until the client closes or is gone; that ends the input too. Returns whether there was any.
async fn inputs(source: &mut Source, framing: Framing, input: mpsc::Sender<StreamInput>, options: &TerminalOptions) -> bool {
    let mut resizes = Vec::new();
    let mut has_sent_input = false;
    while let Some(Ok(next)) = source.next().await {
        // Reading on would answer it.
        if next.is_close() {
            break;
        }
        // Once the process reads no more, what still comes is dropped; the client learns of the end by its outcome.
        match framing.read(&next) {
            Incoming::Data(channels::STDIN, data) if options.stdin => {
                has_sent_input = true;
                stdin(&input, data).await;
            }
            Incoming::Data(channels::RESIZE, data) => resize(&input, &mut resizes, &data).await,
            Incoming::Closed(channels::STDIN) => {
                let _ = input.send(message(Input::StdinClosed(Closed {}))).await;
            }
            Incoming::Data(..) | Incoming::Closed(_) | Incoming::Nothing => {}
        }
    }
    has_sent_input
}

async fn stdin(input: &mpsc::Sender<StreamInput>, data: Bytes) {
    for piece in pieces(data) {
        if input.send(message(Input::Stdin(piece))).await.is_err() {
            return;
        }
    }
}

async fn resize(input: &mpsc::Sender<StreamInput>, buffer: &mut Vec<u8>, data: &[u8]) {
    buffer.extend_from_slice(data);
    for (width, height) in channels::sizes(buffer) {
        let size = Resize { width: width.into(), height: height.into() };
        let _ = input.send(message(Input::Resize(size))).await;
    }
}

/// The streams of an exec or attach in SPDY.
#[derive(Default)]
struct Streams {
    error: Option<Stream>,
    stdin: Option<Stream>,
    stdout: Option<Stream>,
    stderr: Option<Stream>,
    resize: Option<Stream>,
}

impl Streams {
    fn complete(&self, options: &TerminalOptions, sizes: bool) -> bool {
        self.error.is_some()
            && (!options.stdin || self.stdin.is_some())
            && (!options.stdout || self.stdout.is_some())
            && (!options.stderr || self.stderr.is_some())
            && (!sizes || self.resize.is_some())
    }
}

/// Waits until the client has opened what it asked for.
async fn gather(session: &mut Session, options: &TerminalOptions, sizes: bool) -> Option<Streams> {
    let deadline = Instant::now() + STREAMS;
    let mut streams = Streams::default();
    while !streams.complete(options, sizes) {
        let stream = timeout_at(deadline, session.accept()).await.ok()??;
        let slot = match value(&stream.headers, "streamtype") {
            Some("error") => &mut streams.error,
            Some("stdin") => &mut streams.stdin,
            Some("stdout") => &mut streams.stdout,
            Some("stderr") => &mut streams.stderr,
            Some("resize") => &mut streams.resize,
            _ => {
                stream.outgoing.refuse().await;
                continue;
            }
        };
        *slot = Some(stream);
    }
    Some(streams)
}

/// Serves SPDY until either side ends.
pub async fn spdy(mut session: Session, protocol: Option<&str>, terminal: Terminal, options: &TerminalOptions) {
    let sizes = options.tty && matches!(protocol, Some("v3.channel.k8s.io" | "v4.channel.k8s.io"));
    let Some(streams) = gather(&mut session, options, sizes).await else {
        tracing::debug!("the client did not open its SPDY streams");
        return session.close().await;
    };
    let Terminal { input, output } = terminal;
    let [error, stdout, stderr] = [&streams.error, &streams.stdout, &streams.stderr]
        .map(|stream| stream.as_ref().map(|one| one.outgoing.clone()));
    let ended = session.ended();
    let outcome = tokio::select! {
        outcome = spdy_outputs(stdout.as_ref(), stderr.as_ref(), output, options) => outcome,
        () = spdy_inputs(streams.stdin, streams.resize, input) => None,
        () = ended.cancelled() => None,
    };
    if let (Some(outcome), Some(error)) = (outcome, &error) {
        let text = if protocol == Some("v4.channel.k8s.io") { outcome.to_json() } else { outcome.text().into_bytes() };
        for stream in [&stdout, &stderr].into_iter().flatten() {
            stream.finish().await;
        }
        if !text.is_empty() {
            error.send(text.into()).await;
        }
        error.finish().await;
    }
    session.close().await;
}

async fn spdy_outputs(
    stdout: Option<&Outgoing>,
    stderr: Option<&Outgoing>,
    mut output: tonic::Streaming<StreamOutput>,
    options: &TerminalOptions,
) -> Option<Outcome> {
    loop {
        match next_step(output.message().await, options) {
            Step::Out(is_stderr, data) => {
                let Some(stream) = (if is_stderr { stderr } else { stdout }) else { continue };
                if !stream.send(data).await {
                    return None;
                }
            }
            Step::Nothing => {}
            Step::End(outcome) => return Some(outcome),
        }
    }
}

/// Never ends by itself: the end of standard input is not the end of the process.
async fn spdy_inputs(stdin_stream: Option<Stream>, resize_stream: Option<Stream>, input: mpsc::Sender<StreamInput>) {
    let data = async {
        let Some(mut stream) = stdin_stream else { return };
        while let Some(data) = stream.incoming.recv().await {
            stdin(&input, data).await;
        }
        let _ = input.send(message(Input::StdinClosed(Closed {}))).await;
    };
    let sizes = async {
        let Some(mut stream) = resize_stream else { return };
        let mut buffer = Vec::new();
        while let Some(data) = stream.incoming.recv().await {
            resize(&input, &mut buffer, &data).await;
        }
    };
    tokio::join!(data, sizes);
    std::future::pending::<()>().await;
}
