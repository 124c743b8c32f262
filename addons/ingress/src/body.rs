//! Bodies of requests and responses: as they arrive, copied for a mirror, or with a deadline.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use http_body_util::combinators::BoxBody;
use http_body_util::{BodyExt as _, Either, Full};
use hyper::body::{Body as HttpBody, Frame, Incoming, SizeHint};
use tokio::sync::mpsc;
use tokio::time::{Instant, Sleep};

/// How many frames a copy may lag behind. Then it fails, so that a mirror never slows a request down.
const LAG: usize = 256;

/// The usual case is not boxed.
pub type Body = Either<Incoming, BoxBody<Bytes, io::Error>>;
pub type Polled = Poll<Option<io::Result<Frame<Bytes>>>>;

pub fn full(bytes: impl Into<Bytes>) -> Body {
    Either::Right(Full::new(bytes.into()).map_err(io::Error::other).boxed())
}

/// A body that fails at the deadline.
pub fn until(deadline: Instant, body: Body) -> Body {
    Either::Right(Watched { body, deadline: Some(Box::pin(tokio::time::sleep_until(deadline))), copy: None }.boxed())
}

/// The same body, which keeps a value until it is dropped.
pub fn holding(body: Body, value: impl Send + 'static) -> impl HttpBody<Data = Bytes, Error = io::Error> + Send {
    // `map_err` is the adapter that keeps the body's size.
    body.map_err(move |error| {
        let _held = &value;
        io::Error::other(error)
    })
}

/// The body, and a copy that gets the data as the body is read.
pub fn tee(body: Body) -> (Body, Body) {
    if body.is_end_stream() {
        return (body, full(""));
    }
    let (sender, receiver) = mpsc::channel(LAG);
    (Either::Right(Watched { body, deadline: None, copy: Some(sender) }.boxed()), Either::Right(Copied(receiver).boxed()))
}

struct Watched {
    body: Body,
    deadline: Option<Pin<Box<Sleep>>>,
    /// Gets `None` after the last data.
    copy: Option<mpsc::Sender<Option<Bytes>>>,
}

impl Watched {
    fn send(&mut self, data: Option<Bytes>) {
        if self.copy.as_ref().is_some_and(|copy| copy.try_send(data).is_err()) {
            self.copy = None;
        }
    }
}

impl HttpBody for Watched {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Polled {
        if self.deadline.as_mut().is_some_and(|deadline| deadline.as_mut().poll(context).is_ready()) {
            return Poll::Ready(Some(Err(io::ErrorKind::TimedOut.into())));
        }
        let frame = ready!(Pin::new(&mut self.body).poll_frame(context)).transpose().map_err(io::Error::other)?;
        self.send(frame.as_ref().and_then(Frame::data_ref).cloned());
        // hyper stops polling as soon as it knows of the end.
        if self.body.is_end_stream() {
            self.send(None);
        }
        Poll::Ready(frame.map(Ok))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

struct Copied(mpsc::Receiver<Option<Bytes>>);

impl HttpBody for Copied {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Polled {
        Poll::Ready(match ready!(self.0.poll_recv(context)) {
            Some(data) => data.map(Frame::data).map(Ok),
            None => Some(Err(io::ErrorKind::UnexpectedEof.into())),
        })
    }
}
