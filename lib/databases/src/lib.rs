//! The built-in clients of `balsa chaos` (docs/reference/DATABASES.md). They answer the same requests as a user's client.
//!
//! A check is sound only if "failed" means that a write has no effect, ever. So each protocol lists the errors that its
//! documentation calls a refusal, and every other outcome is unknown. The usual drivers would add a tenth to the first build, and
//! some retry by themselves, so each protocol has the few messages that are needed.

#![deny(unsafe_code)]

mod error;
mod etcd;
mod mysql;
mod postgres;
mod redis;
mod sql;
#[cfg(test)]
mod tests;
mod wire;

use std::fmt;
use std::net::SocketAddr;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use error::{Error, Kind, Result};

/// The key that set-up writes. No element or register is negative.
const MARKER: i64 = -1;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Protocol {
    #[serde(alias = "postgresql")]
    Postgres,
    #[serde(alias = "mariadb")]
    Mysql,
    #[serde(alias = "valkey")]
    Redis,
    Etcd,
}

impl Protocol {
    pub const ALL: [Self; 4] = [Self::Postgres, Self::Mysql, Self::Redis, Self::Etcd];

    pub fn usual_port(self) -> u16 {
        match self {
            Self::Postgres => 5432,
            Self::Mysql => 3306,
            Self::Redis => 6379,
            Self::Etcd => 2379,
        }
    }

    pub fn is_sql(self) -> bool {
        matches!(self, Self::Postgres | Self::Mysql)
    }
}

/// The isolation level that a transaction asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Level {
    ReadUncommitted,
    ReadCommitted,
    RepeatableRead,
    Serializable,
}

#[derive(Clone, Default, PartialEq, Eq)]
pub struct Login {
    pub user: Option<String>,
    pub password: Option<String>,
    pub database: Option<String>,
}

impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Login").field("user", &self.user).field("database", &self.database).finish_non_exhaustive()
    }
}

/// All that is no secret.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct Settings {
    pub protocol: Protocol,
    /// Keeps the data of one check apart from that of other checks and runs.
    pub run: u32,
    /// Whether a read returns all elements, instead of one register.
    pub is_set: bool,
    pub level: Level,
    /// Of each wait for the server.
    pub timeout: Duration,
}

/// `["append", KEY, ELEMENT]` or `["r", KEY, null]`
type Step = (String, i64, Option<i64>);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "f", rename_all = "kebab-case")]
pub enum Request {
    /// Changes nothing.
    LogIn,
    /// Makes the table, if the protocol has one, and writes a marker.
    SetUp,
    /// Succeeds if this server has the marker.
    FindMarker,
    /// Removes what the other requests have made.
    TearDown,
    Read {
        #[serde(default)]
        key: i64,
    },
    /// Without a value, it deletes the key.
    Write {
        #[serde(default)]
        key: i64,
        value: Option<i64>,
    },
    Cas {
        #[serde(default)]
        key: i64,
        value: (Option<i64>, i64),
    },
    Add {
        value: i64,
    },
    Txn {
        value: Vec<Step>,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Outcome {
    Ok,
    /// It certainly had no effect.
    Fail,
    /// It may take effect, also later.
    Info,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Answer {
    #[serde(rename = "type")]
    pub outcome: Outcome,
    pub value: Value,
    pub error: Option<String>,
    /// Waiting does not help, as after a wrong password.
    pub is_final: bool,
}

/// One connection. Its keys are those of one run.
trait Database {
    fn set_up(&mut self) -> Result<()>;
    fn tear_down(&mut self) -> Result<()>;
    fn keys(&mut self) -> Result<Vec<i64>>;
    fn get(&mut self, key: i64) -> Result<Option<i64>>;
    fn put(&mut self, key: i64, value: i64) -> Result<()>;
    fn delete(&mut self, key: i64) -> Result<()>;
    /// Whether it found `old`.
    fn swap(&mut self, key: i64, old: Option<i64>, new: i64) -> Result<bool>;

    /// The steps, with the list of each read.
    fn transact(&mut self, _steps: &[Step]) -> Result<Value> {
        Err(Error::new(Kind::Final, "only SQL has transactions"))
    }
}

/// Connects when it has to, and never repeats a request.
pub struct Client {
    settings: Settings,
    /// Of one server. The first that accepts a connection is used.
    addresses: Vec<SocketAddr>,
    login: Login,
    connection: Option<Box<dyn Database>>,
}

impl Client {
    pub fn new(settings: Settings, addresses: Vec<SocketAddr>, login: Login) -> Self {
        Self { settings, addresses, login, connection: None }
    }

    pub fn is_connected(&self) -> bool {
        self.connection.is_some()
    }

    fn connect(&self) -> Result<Box<dyn Database>> {
        let Self { settings, login, .. } = self;
        let wire = wire::Wire::connect(&self.addresses, settings.timeout)?;
        Ok(match settings.protocol {
            Protocol::Postgres => Box::new(sql::Table::new(postgres::log_in(wire, login)?, settings)),
            Protocol::Mysql => Box::new(sql::Table::new(mysql::log_in(wire, login)?, settings)),
            Protocol::Redis => Box::new(redis::log_in(wire, login, settings.run)?),
            Protocol::Etcd => Box::new(etcd::log_in(wire.peer()?, login, settings)?),
        })
    }

    /// `None` if a compare-and-swap has found another value.
    fn perform(&mut self, request: &Request) -> Result<Option<Value>> {
        let mut database = match self.connection.take() {
            Some(database) => database,
            None => self.connect().map_err(Error::before_write)?,
        };
        let done = |()| Some(Value::Null);
        let result = match request {
            Request::LogIn => Ok(Some(Value::Null)),
            Request::SetUp => database.set_up().and_then(|()| database.put(MARKER, 0)).map(done),
            Request::FindMarker => database.get(MARKER).map(|found| found.map(Value::from)),
            Request::TearDown => database.tear_down().map(done),
            Request::Read { .. } if self.settings.is_set => database.keys().map(|mut keys| {
                keys.retain(|key| *key != MARKER);
                keys.sort_unstable();
                Some(json!(keys))
            }),
            Request::Read { key } => database.get(*key).map(|value| Some(json!(value))),
            Request::Write { key, value: Some(value) } => database.put(*key, *value).map(done),
            Request::Write { key, value: None } => database.delete(*key).map(done),
            Request::Add { value } => database.put(*value, 0).map(done),
            Request::Cas { key, value: (old, new) } => database.swap(*key, *old, *new).map(|found| found.then_some(Value::Null)),
            Request::Txn { value } => database.transact(value).map(Some),
        };
        if result.as_ref().err().is_none_or(Error::keeps_connection) {
            self.connection = Some(database);
        }
        result
    }

    pub fn answer(&mut self, request: &Request) -> Answer {
        let answer = |outcome, value| Answer { outcome, value, error: None, is_final: false };
        let error = match self.perform(request) {
            Ok(Some(value)) => return answer(Outcome::Ok, value),
            Ok(None) => return answer(Outcome::Fail, Value::Null),
            Err(error) => error,
        };
        let may_have_effect = error.kind == Kind::Unknown && !matches!(request, Request::Read { .. });
        let outcome = if may_have_effect { Outcome::Info } else { Outcome::Fail };
        Answer { error: Some(error.message), is_final: error.kind == Kind::Final, ..answer(outcome, Value::Null) }
    }
}
