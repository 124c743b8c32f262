//! RESP 2, the protocol of Redis and Valkey. The keys of a run are the fields of one hash.

use crate::error::{Error, Kind, Result};
use crate::wire::{Wire, number, text};
use crate::{Database, Login};

/// An empty `old` stands for no value.
const SWAP: &str = "if (redis.call('HGET', KEYS[1], ARGV[1]) or '') ~= ARGV[2] then return 0 end \
    redis.call('HSET', KEYS[1], ARGV[1], ARGV[3]) return 1";

pub struct Redis {
    wire: Wire,
    hash: String,
}

/// By an error's first word. The server gives these in place of running a command (`processCommand` in its source). `ERR` is not
/// among them, since proxies give it after they have passed a command on.
pub fn kind_of(code: &str) -> Kind {
    match code {
        "NOAUTH" | "WRONGPASS" | "NOPERM" | "DENIED" | "MOVED" => Kind::Final,
        "READONLY" | "LOADING" | "MASTERDOWN" | "NOREPLICAS" | "MISCONF" | "OOM" | "BUSY" | "CLUSTERDOWN" => Kind::Refused,
        _ => Kind::Unknown,
    }
}

fn error(message: &str) -> Error {
    let code = message.split(' ').next().unwrap_or_default();
    let hint = if code == "MOVED" { "; the built-in client does not support Redis Cluster" } else { "" };
    Error::new(kind_of(code), format!("{message}{hint}"))
}

pub fn log_in(wire: Wire, login: &Login, run: u32) -> Result<Redis> {
    let mut server = Redis { wire, hash: format!("balsa-chaos:{run}") };
    let greeted = server.command(&["PING"]).map_err(|error| error.at_greeting("Redis"));
    // A server without a password refuses one.
    let needs_login = login.user.is_some() || greeted.as_ref().is_err_and(|error| error.kind == Kind::Final);
    if let Some(password) = login.password.as_deref().filter(|_| needs_login) {
        let words = Vec::from_iter(["AUTH"].into_iter().chain(login.user.as_deref()).chain([password]));
        // A server that does not know the command repeats its arguments.
        let without_password = |error: Error| Error { message: error.message.replace(password, "***"), ..error };
        server.command(&words).map_err(|error| if error.kind == Kind::Final { error } else { without_password(error) })?;
    } else {
        greeted?;
    }
    if let Some(database) = &login.database {
        server.command(&["SELECT", database])?;
    }
    Ok(server)
}

impl Redis {
    /// A string or a number is one value, and nil is none.
    fn command(&mut self, words: &[&str]) -> Result<Vec<String>> {
        let arguments = String::from_iter(words.iter().map(|word| format!("${}\r\n{word}\r\n", word.len())));
        self.wire.send(&[format!("*{}\r\n{arguments}", words.len()).as_bytes()])?;
        let line = self.wire.line()?;
        let Some(count) = line.strip_prefix('*') else { return Ok(Vec::from_iter(self.scalar(&line)?)) };
        let mut values = Vec::new();
        for _ in 0..number(count)? {
            let line = self.wire.line()?;
            values.extend(self.scalar(&line)?);
        }
        Ok(values)
    }

    /// The value that begins with this line.
    fn scalar(&mut self, line: &str) -> Result<Option<String>> {
        match line.split_at_checked(1) {
            Some(("+" | ":", value)) => Ok(Some(value.to_owned())),
            Some(("-", message)) => Err(error(message)),
            Some(("$", "-1")) => Ok(None),
            Some(("$", length)) => {
                let value = self.wire.bytes(length.parse().map_err(|_| Error::malformed())?)?;
                self.wire.line()?;
                Ok(Some(text(&value)))
            }
            _ => Err(Error::malformed()),
        }
    }

    fn on_hash(&mut self, command: &str, arguments: &[i64]) -> Result<Vec<i64>> {
        let words = Vec::from_iter([self.hash.clone()].into_iter().chain(arguments.iter().map(i64::to_string)));
        let words = Vec::from_iter([command].into_iter().chain(words.iter().map(String::as_str)));
        self.command(&words)?.iter().map(|value| number(value)).collect()
    }
}

impl Database for Redis {
    fn set_up(&mut self) -> Result<()> {
        Ok(())
    }

    fn tear_down(&mut self) -> Result<()> {
        self.on_hash("DEL", &[]).map(drop)
    }

    fn keys(&mut self) -> Result<Vec<i64>> {
        self.on_hash("HKEYS", &[])
    }

    fn get(&mut self, key: i64) -> Result<Option<i64>> {
        Ok(self.on_hash("HGET", &[key])?.pop())
    }

    fn put(&mut self, key: i64, value: i64) -> Result<()> {
        self.on_hash("HSET", &[key, value]).map(drop)
    }

    fn delete(&mut self, key: i64) -> Result<()> {
        self.on_hash("HDEL", &[key]).map(drop)
    }

    fn swap(&mut self, key: i64, old: Option<i64>, new: i64) -> Result<bool> {
        let hash = self.hash.clone();
        let old = old.map(|old| old.to_string()).unwrap_or_default();
        Ok(self.command(&["EVAL", SWAP, "1", &hash, &key.to_string(), &old, &new.to_string()])? == ["1"])
    }
}
