//! Simulated TCP. Each write is one segment. Segments arrive in order, and a lost one is sent again with Linux's back-off.

use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use balsa_process::simulation;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep, sleep};

use crate::machine::Machine;
use crate::network::{is_refused, travel};
use crate::process::Process;
use crate::{elapsed, world};

/// The seconds between attempts to connect.
const SYN_WAITS: [u64; 7] = [1, 2, 4, 8, 16, 32, 64];
const FIRST_RETRY: Duration = Duration::from_millis(200);
const LONGEST_RETRY: Duration = Duration::from_secs(120);
/// A write on a silent connection fails it after this time, as with the default of `tcp_retries2`.
const GIVE_UP: Duration = Duration::from_secs(925);
/// The unread bytes at which a writer waits.
const WINDOW: usize = 4 << 20;
const CLIENT_PORT: u16 = 32768;

enum Content {
    Data(VecDeque<u8>),
    Fin,
    Failure(ErrorKind),
}

struct Segment {
    content: Content,
    /// When it arrives or, if it was lost, when it is sent again.
    due: Duration,
    /// Set while it is lost: the wait after its last attempt.
    retry: Option<Duration>,
}

impl Segment {
    fn transmit(&mut self, from: &Machine, to: &Machine) {
        let (wait, retry) = match travel(from, to) {
            Some(time) => (time, None),
            None => {
                let wait = self.retry.map_or(FIRST_RETRY, |last| LONGEST_RETRY.min(2 * last));
                (wait, Some(wait))
            }
        };
        self.due = elapsed() + wait;
        self.retry = retry;
    }
}

/// One direction of a connection.
#[derive(Default)]
struct Pipe {
    segments: VecDeque<Segment>,
    unread: usize,
    /// The reading end is closed.
    is_closed: bool,
    is_silent: bool,
    reader: Option<Waker>,
    writer: Option<Waker>,
}

impl Pipe {
    fn send(&mut self, content: Content, from: &Machine, to: &Machine) {
        if self.is_silent || self.is_closed {
            return;
        }
        let mut segment = Segment { content, due: Duration::ZERO, retry: None };
        segment.transmit(from, to);
        self.push(segment);
    }

    fn push(&mut self, segment: Segment) {
        // Otherwise the reader waits for an earlier one.
        if self.segments.is_empty() {
            wake(&mut self.reader);
        }
        self.segments.push_back(segment);
    }

    /// Ends the retransmissions, and so all that waits behind them.
    fn abandon(&mut self) {
        let arriving = self.segments.iter().take_while(|segment| segment.retry.is_none()).count();
        self.segments.truncate(arriving);
    }
}

fn wake(waiting: &mut Option<Waker>) {
    if let Some(waker) = waiting.take() {
        waker.wake();
    }
}

/// One end of a connection, as its machine's kernel has it.
#[derive(Clone)]
pub struct End {
    local: Arc<Machine>,
    pub remote: Arc<Machine>,
    incoming: Arc<Mutex<Pipe>>,
    outgoing: Arc<Mutex<Pipe>>,
}

impl End {
    pub fn is_open(&self) -> bool {
        !self.incoming.lock().is_closed
    }

    pub fn close(&self, has_power: bool) {
        let mut incoming = self.incoming.lock();
        if incoming.is_closed {
            return;
        }
        incoming.is_closed = true;
        incoming.segments.clear();
        wake(&mut incoming.writer);
        if has_power {
            self.outgoing.lock().send(Content::Fin, &self.local, &self.remote);
        } else {
            self.outgoing.lock().abandon();
        }
    }

    pub fn reset(&self) {
        let mut incoming = self.incoming.lock();
        incoming.segments.clear();
        incoming.push(Segment { content: Content::Failure(ErrorKind::ConnectionReset), due: elapsed(), retry: None });
    }

    pub fn silence(&self) {
        for pipe in [&self.incoming, &self.outgoing] {
            let mut pipe = pipe.lock();
            pipe.is_silent = true;
            pipe.abandon();
        }
    }
}

/// One end of a connection, as its process has it.
struct Socket {
    end: End,
    peer_port: u16,
    timer: Pin<Box<Sleep>>,
}

pub async fn connect(client: &Process, remote: &Arc<Machine>, port: u16) -> io::Result<Box<dyn simulation::Socket>> {
    handshake(&client.machine, remote).await?;
    let server = remote.process().filter(|_| !is_refused(&client.machine, remote)).ok_or(ErrorKind::ConnectionRefused)?;
    let listener = server.listener(port).ok_or(ErrorKind::ConnectionRefused)?;
    let requests = Arc::<Mutex<Pipe>>::default();
    let answers = Arc::<Mutex<Pipe>>::default();
    let open = |own: &Process, peer: &Process, peer_port, incoming, outgoing| {
        let end = End { local: own.machine.clone(), remote: peer.machine.clone(), incoming, outgoing };
        own.add_connection(end.clone());
        Box::new(Socket { end, peer_port, timer: Box::pin(sleep(Duration::ZERO)) })
    };
    let accepted = open(&server, client, CLIENT_PORT, requests.clone(), answers.clone());
    listener.send(accepted).map_err(|_| ErrorKind::ConnectionRefused)?;
    Ok(open(client, &server, port, answers, requests))
}

async fn handshake(local: &Machine, remote: &Machine) -> io::Result<()> {
    for seconds in SYN_WAITS {
        if let Some(there) = travel(local, remote)
            && let Some(back) = travel(remote, local)
        {
            sleep(there + back).await;
            return Ok(());
        }
        sleep(Duration::from_secs(seconds)).await;
    }
    Err(ErrorKind::TimedOut.into())
}

impl simulation::Socket for Socket {
    fn peer(&self) -> SocketAddr {
        SocketAddr::from((self.end.remote.address, self.peer_port))
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        self.end.close(true);
    }
}

impl AsyncRead for Socket {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let Self { end, timer, .. } = self.get_mut();
        let pipe = &mut *end.incoming.lock();
        pipe.reader = Some(context.waker().clone());
        let Some(first) = pipe.segments.front_mut() else { return Poll::Pending };
        while first.due > elapsed() || first.retry.is_some() {
            if first.due > elapsed() {
                timer.as_mut().reset(Instant::now() + (first.due - elapsed()));
                ready!(timer.as_mut().poll(context));
            } else {
                first.transmit(&end.remote, &end.local);
                if first.retry.is_none() && matches!(first.content, Content::Data(_)) {
                    world::with(|world| world.retransmissions.push(first.due));
                }
            }
        }
        let data = match &mut first.content {
            Content::Data(data) => data,
            Content::Fin => return Poll::Ready(Ok(())),
            Content::Failure(kind) => return Poll::Ready(Err((*kind).into())),
        };
        let count = data.len().min(buffer.remaining());
        buffer.put_slice(&data.make_contiguous()[..count]);
        data.drain(..count);
        if data.is_empty() {
            pipe.segments.pop_front();
        }
        pipe.unread -= count;
        wake(&mut pipe.writer);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Socket {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[io::IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let End { local, remote, incoming, outgoing } = &self.end;
        let mut incoming = incoming.lock();
        let mut outgoing = outgoing.lock();
        let count = slices.iter().map(|slice| slice.len()).sum();
        if incoming.is_closed {
            return Poll::Ready(Err(ErrorKind::BrokenPipe.into()));
        } else if outgoing.is_silent {
            incoming.push(Segment { content: Content::Failure(ErrorKind::TimedOut), due: elapsed() + GIVE_UP, retry: None });
        } else if outgoing.is_closed {
            incoming.send(Content::Failure(ErrorKind::ConnectionReset), remote, local);
        } else if outgoing.unread >= WINDOW {
            outgoing.writer = Some(context.waker().clone());
            return Poll::Pending;
        } else if count > 0 {
            let mut data = Vec::with_capacity(count);
            slices.iter().for_each(|slice| data.extend_from_slice(slice));
            outgoing.unread += count;
            outgoing.send(Content::Data(data.into()), local, remote);
        }
        Poll::Ready(Ok(count))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.end.outgoing.lock().send(Content::Fin, &self.end.local, &self.end.remote);
        Poll::Ready(Ok(()))
    }
}
