//! Reads the events of a watch: one JSON object per line. The caller decides where and how to resume.

use balsa_process::errors::error_chain;
use bytes::BytesMut;
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::message::{Error, Result};

#[derive(Debug, PartialEq)]
pub enum Event<T> {
    /// Added or modified.
    Written(T),
    Deleted(T),
    Bookmark,
}

/// A running watch. Dropping it ends the watch; cancelling a read loses nothing.
pub struct Watch {
    body: Incoming,
    buffer: BytesMut,
}

impl Watch {
    pub(crate) fn new(body: Incoming) -> Self {
        Self { body, buffer: BytesMut::new() }
    }

    /// `None` when the server has ended the watch. An event of the type `ERROR` becomes an [`Error::Status`].
    pub async fn next<T: DeserializeOwned>(&mut self) -> Result<Option<Event<T>>> {
        let Some(line) = self.next_line().await? else { return Ok(None) };
        let mut event: Value = serde_json::from_slice(&line)?;
        let object = event.get_mut("object").map(Value::take).unwrap_or_default();
        match event["type"].as_str() {
            Some("ERROR") => {
                let code = serde_json::from_value(object["code"].clone())?;
                Err(Error::Status { code, message: object["message"].as_str().unwrap_or_default().to_owned() })
            }
            Some("BOOKMARK") => Ok(Some(Event::Bookmark)),
            Some("DELETED") => Ok(Some(Event::Deleted(serde_json::from_value(object)?))),
            _ => Ok(Some(Event::Written(serde_json::from_value(object)?))),
        }
    }

    /// The next event, not parsed. An incomplete last line is dropped.
    pub async fn next_line(&mut self) -> Result<Option<BytesMut>> {
        let mut searched = 0;
        loop {
            if let Some(offset) = self.buffer[searched..].iter().position(|byte| *byte == b'\n') {
                return Ok(Some(self.buffer.split_to(searched + offset + 1)));
            }
            searched = self.buffer.len();
            let Some(frame) = self.body.frame().await else { return Ok(None) };
            let frame = frame.map_err(|error| Error::OutcomeUnknown(error_chain(&error)))?;
            self.buffer.extend_from_slice(&frame.into_data().unwrap_or_default());
        }
    }
}
