//! What an error says about the effect of a write.

use std::io;

pub type Result<T> = std::result::Result<T, Error>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// The server has refused it.
    Refused,
    /// The same, because there is no table.
    NoTable,
    /// The same, and it will stay so: the login or its rights are wrong, or the server is not supported.
    Final,
    /// The connection broke before anything that could take effect was sent.
    NotSent,
    Unknown,
}

#[derive(Debug)]
pub struct Error {
    pub kind: Kind,
    pub message: String,
}

impl Error {
    pub fn new(kind: Kind, message: impl Into<String>) -> Self {
        Self { kind, message: message.into() }
    }

    pub fn malformed() -> Self {
        Self::new(Kind::Unknown, "the server's answer is not of this protocol")
    }

    /// For an error that comes before the write or its commit is sent.
    pub fn before_write(self) -> Self {
        if self.kind == Kind::Unknown { Self { kind: Kind::NotSent, ..self } } else { self }
    }

    /// For an error of the first exchange. A server that wants TLS hangs up, or answers with an alert.
    pub fn at_greeting(self, server: &str) -> Self {
        if self.kind != Kind::Unknown {
            return self;
        }
        let hint = format!("the port may not be {server}'s, or may require TLS, which the built-in clients do not have");
        Self { message: format!("{}; {hint}", self.message), ..self }
    }

    /// Otherwise an answer may still come, or a transaction may be open.
    pub fn keeps_connection(&self) -> bool {
        matches!(self.kind, Kind::Refused | Kind::NoTable)
    }
}

impl From<io::Error> for Error {
    fn from(error: io::Error) -> Self {
        let message = match error.kind() {
            io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut => "the server did not answer in time".to_owned(),
            io::ErrorKind::UnexpectedEof => "the server closed the connection".to_owned(),
            _ => error.to_string(),
        };
        Self::new(Kind::Unknown, message)
    }
}
