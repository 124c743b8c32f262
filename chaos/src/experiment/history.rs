//! The fields of a `history` check, with their defaults and limits. Pure.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use balsa_checks::application::{Isolation, Model, Rules};
use balsa_databases::{Level, Protocol};
use serde::{Deserialize, Serialize};

use crate::pods::{Fields, Labels, Name, Owner, Pods};
use crate::values::Span;
use crate::yaml::{Invalid, as_text, from_text, is_default, require};

const MAX_CLIENTS: u8 = 10;
/// How many clients run by default where the check is about conflicts between them.
const CONTENDERS: usize = 4;

/// A client of the user's database: a command or a built-in client in each of some pods, or else one pod's log.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct Client {
    pub pod: Option<Name>,
    pub pods: Option<Labels>,
    pub owner: Option<Owner>,
    pub container: Option<Name>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub command: Vec<String>,
    /// Of a built-in client, like the next five.
    pub protocol: Option<Protocol>,
    pub port: Option<u16>,
    pub user: Option<String>,
    pub password_secret: Option<SecretKey>,
    pub database: Option<String>,
    pub level: Option<Level>,
    pub model: Option<Model>,
    pub isolation: Option<Isolation>,
    #[serde(skip_serializing_if = "is_default")]
    pub cas: bool,
    pub keys: Option<bool>,
    pub readers: Option<bool>,
    pub clients: Option<u8>,
    pub every: Option<Span>,
    pub timeout: Option<Span>,
}

/// `NAME/KEY`
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SecretKey {
    pub name: Name,
    pub key: String,
}

from_text!(SecretKey);
as_text!(SecretKey);

impl FromStr for SecretKey {
    type Err = String;

    /// The error does not repeat the text, which may be the password itself.
    fn from_str(text: &str) -> Result<Self, String> {
        let parts = text.split_once('/').and_then(|(name, key)| Some(Self { name: name.parse().ok()?, key: key.to_owned() }));
        parts.ok_or_else(|| "it must name a Secret and one of its keys, like db-login/password".to_owned())
    }
}

impl fmt::Display for SecretKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.name, self.key)
    }
}

impl Client {
    pub fn pods(&self) -> Result<Pods, Invalid> {
        let Self { pod, pods, owner, container, .. } = self.clone();
        Fields { pod, pods, owner, container, ..Fields::default() }.try_into().map_err(|message| Invalid::new("", message))
    }

    pub fn rules(&self) -> Result<Rules, Invalid> {
        let model = self.model.ok_or_else(|| Invalid::new("", "it needs a `model`: register, set, list or list-append"))?;
        Rules::new(model, self.isolation, self.cas).map_err(|message| Invalid::new("", message))
    }

    /// Whether the client chooses its own operations.
    pub fn is_logged(&self) -> bool {
        self.command.is_empty() && self.protocol.is_none()
    }

    /// Whether it has several registers.
    pub fn has_keys(&self) -> bool {
        self.model == Some(Model::Register) && self.keys.unwrap_or_else(|| self.protocol.is_some())
    }

    pub fn has_readers(&self) -> bool {
        self.readers.unwrap_or(true)
    }

    /// What a built-in client asks of the server. By default, that is the SQL level which should give `isolation`.
    pub fn level(&self) -> Level {
        use Isolation::*;
        self.level.unwrap_or(match self.isolation {
            Some(ReadUncommitted) => Level::ReadUncommitted,
            Some(ReadCommitted) | None => Level::ReadCommitted,
            Some(SnapshotIsolation | StrongSessionSnapshotIsolation | StrongSnapshotIsolation | RepeatableRead) => {
                Level::RepeatableRead
            }
            Some(Serializable | StrongSessionSerializable | StrictSerializable) => Level::Serializable,
        })
    }

    fn validate_protocol(&self) -> Result<(), Invalid> {
        let options = [
            ("port", self.port.is_some()),
            ("user", self.user.is_some()),
            ("passwordSecret", self.password_secret.is_some()),
            ("database", self.database.is_some()),
            ("level", self.level.is_some()),
        ];
        let Some(protocol) = self.protocol else {
            return options.into_iter().try_for_each(|(field, is_given)| require(!is_given, field, "it needs a `protocol`"));
        };
        let has_transactions = self.model == Some(Model::ListAppend);
        require(self.command.is_empty(), "protocol", "give either a `command` or a `protocol`")?;
        require(self.model != Some(Model::List), "model", "the built-in clients serve set, register and, for SQL, list-append")?;
        require(protocol.is_sql() || !has_transactions, "model", "list-append needs the protocol postgres or mysql")?;
        require(has_transactions || self.level.is_none(), "level", "it applies only to the model list-append")?;
        require(protocol != Protocol::Etcd || self.database.is_none(), "database", "etcd has no databases")?;
        // The protocols end a name with it.
        for (field, name) in [("user", &self.user), ("database", &self.database)] {
            require(name.as_ref().is_none_or(|name| !name.contains('\0')), field, "it has a zero byte")?;
        }
        require(self.port != Some(0), "port", "must be from 1 to 65535")
    }

    pub fn every(&self) -> Duration {
        self.every.map_or(Duration::from_millis(50), |span| span.0)
    }

    pub fn timeout(&self) -> Duration {
        self.timeout.map_or(Duration::from_secs(5), |span| span.0)
    }

    /// Whether operations have to overlap for the check to find anything.
    pub fn needs_conflicts(&self) -> bool {
        self.cas || self.model == Some(Model::ListAppend)
    }

    /// How many copies of the command run in each of so many pods.
    pub fn copies(&self, pods: usize) -> usize {
        let default = if self.needs_conflicts() { CONTENDERS.div_ceil(pods.max(1)) } else { 1 };
        self.clients.map_or(default, usize::from)
    }

    pub fn validate(&self) -> Result<(), Invalid> {
        self.pods()?;
        for (field, span) in [("every", self.every), ("timeout", self.timeout)] {
            require(span.is_none_or(|span| span.0.as_millis() >= 10), field, "must be at least 10ms")?;
        }
        self.rules()?;
        self.validate_protocol()?;
        let options = [
            ("every", self.every.is_some()),
            ("timeout", self.timeout.is_some()),
            ("clients", self.clients.is_some()),
            ("keys", self.keys.is_some()),
            ("readers", self.readers.is_some()),
        ];
        for (field, is_given) in options {
            require(!is_given || !self.is_logged(), field, "it needs a `command` or a `protocol`")?;
        }
        require(self.keys.is_none() || self.model == Some(Model::Register), "keys", "it applies only to the model register")?;
        let is_allowed = self.clients.is_none_or(|clients| (1..=MAX_CLIENTS).contains(&clients));
        require(is_allowed, "clients", format_args!("must be from 1 to {MAX_CLIENTS}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_option_of_another_model_is_refused() {
        let refusal = |fields: &str| {
            let client: Client = serde_yaml_ng::from_str(&format!("{{pod: db, {fields}}}")).unwrap();
            client.validate().err().map(|invalid| invalid.message).unwrap_or_default()
        };
        assert_eq!(refusal("model: list-append, isolation: read-committed"), "");
        assert_eq!(refusal("model: register, cas: true"), "");
        assert!(refusal("model: list-append").contains("needs an `isolation`"));
        assert!(refusal("model: list, isolation: serializable").contains("only to the model list-append"));
        assert!(refusal("model: set, cas: true").contains("only to the model register"));
        assert_eq!(refusal("protocol: mariadb, model: list-append, isolation: serializable, level: read-committed"), "");
        assert!(refusal("protocol: valkey, model: list-append, isolation: serializable").contains("postgres or mysql"));
        assert!(refusal("protocol: etcd, model: set, keys: true").contains("only to the model register"));
        assert!(refusal("command: [a], model: set, user: me").contains("needs a `protocol`"));
    }
}
