//! The login of a built-in client, from the settings of the database's container. Pure.
//!
//! The variables are those of the official images and of Bitnami's. Each may also have a `_FILE` form.

use std::collections::BTreeMap;

use balsa_databases::Protocol;
use serde::{Deserialize, Serialize};

/// The user's own values, in the environment of this command.
pub const USER_VARIABLE: &str = "BALSA_DB_USER";
pub const PASSWORD_VARIABLE: &str = "BALSA_DB_PASSWORD";

/// It has no `Debug`, so that a password cannot reach a message.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Setting {
    Text(String),
    /// A path in the container.
    File(String),
}

/// What is `None` has the protocol's default.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Login {
    pub user: Option<Setting>,
    pub password: Option<Setting>,
    pub database: Option<Setting>,
}

struct Variables<'a>(BTreeMap<&'a str, &'a str>);

impl Variables<'_> {
    /// The first that is set and not empty.
    fn first(&self, names: &[&str]) -> Option<Setting> {
        let value = |name: &str| self.0.get(name).filter(|value| !value.is_empty()).map(|value| (*value).to_owned());
        names.iter().find_map(|name| value(name).map(Setting::Text).or_else(|| value(&format!("{name}_FILE")).map(Setting::File)))
    }

    /// The argument of Redis' `--requirepass`. In a script it may be in quotes, or a variable.
    fn required_password(&self, command: &[String]) -> Option<Setting> {
        const FLAG: &str = "--requirepass";
        if let Some(pair) = command.windows(2).find(|pair| pair[0] == FLAG) {
            return Some(Setting::Text(pair[1].clone()));
        }
        let (_, rest) = command.iter().find_map(|script| script.split_once(FLAG))?;
        let word = rest.split_whitespace().next()?.trim_matches(['"', '\'']);
        match word.strip_prefix('$') {
            Some(name) => self.first(&[name.trim_matches(['{', '}'])]),
            None => Some(Setting::Text(word.to_owned())),
        }
    }
}

impl Login {
    /// `environment` has `NAME=VALUE`, as the engine lists it.
    pub fn of_container(protocol: Protocol, environment: &[String], command: &[String]) -> Self {
        let variables = Variables(environment.iter().filter_map(|entry| entry.split_once('=')).collect());
        match protocol {
            Protocol::Postgres => Self {
                user: variables.first(&["POSTGRES_USER", "POSTGRESQL_USERNAME", "POSTGRESQL_USER", "PGUSER"]),
                password: variables.first(&["POSTGRES_PASSWORD", "POSTGRESQL_PASSWORD", "PGPASSWORD"]),
                database: variables.first(&["POSTGRES_DB", "POSTGRES_DATABASE", "POSTGRESQL_DATABASE", "PGDATABASE"]),
            },
            Protocol::Mysql => {
                let database = variables.first(&["MARIADB_DATABASE", "MYSQL_DATABASE"]);
                let of_root = variables.first(&["MARIADB_ROOT_PASSWORD", "MYSQL_ROOT_PASSWORD"]);
                // The other user has rights only in its database.
                match variables.first(&["MARIADB_USER", "MYSQL_USER"]).filter(|_| of_root.is_none() && database.is_some()) {
                    None => Self { user: None, password: of_root, database },
                    user => Self { user, password: variables.first(&["MARIADB_PASSWORD", "MYSQL_PASSWORD"]), database },
                }
            }
            Protocol::Redis => {
                let of_variable = || variables.first(&["REDIS_PASSWORD", "VALKEY_PASSWORD", "REDISCLI_AUTH"]);
                Self { password: variables.required_password(command).or_else(of_variable), ..Self::default() }
            }
            Protocol::Etcd => Self { password: variables.first(&["ETCD_ROOT_PASSWORD"]), ..Self::default() },
        }
    }

    /// Each of its own values, else that of the other.
    pub fn or(self, other: Self) -> Self {
        Self {
            user: self.user.or(other.user),
            password: self.password.or(other.password),
            database: self.database.or(other.database),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The user, the password and the database; a file is in angle brackets.
    fn found(protocol: Protocol, environment: &str, command: &[&str]) -> String {
        let environment = Vec::from_iter(environment.split(' ').map(str::to_owned));
        let command = Vec::from_iter(command.iter().map(|word| (*word).to_owned()));
        let Login { user, password, database } = Login::of_container(protocol, &environment, &command);
        let shown = |setting| match setting {
            Some(Setting::Text(text)) => text,
            Some(Setting::File(path)) => format!("<{path}>"),
            None => "-".to_owned(),
        };
        [user, password, database].map(shown).join(" ")
    }

    #[test]
    fn the_settings_of_common_images_are_found() {
        assert_eq!(found(Protocol::Postgres, "POSTGRES_USER=u POSTGRES_PASSWORD=a=b POSTGRES_DB=", &[]), "u a=b -");
        assert_eq!(found(Protocol::Postgres, "POSTGRES_PASSWORD_FILE=/p", &[]), "- </p> -");
        let of_user = "MYSQL_USER=u MYSQL_PASSWORD=p MYSQL_DATABASE=d";
        assert_eq!(found(Protocol::Mysql, of_user, &[]), "u p d");
        assert_eq!(found(Protocol::Mysql, &format!("{of_user} MARIADB_ROOT_PASSWORD=r"), &[]), "- r d");
        assert_eq!(found(Protocol::Redis, "", &["redis-server", "--requirepass", "$a b"]), "- $a b -");
        assert_eq!(found(Protocol::Redis, "P=p", &["sh", "-c", r#"exec redis-server --requirepass "${P}" --save ''"#]), "- p -");
        assert_eq!(found(Protocol::Redis, "VALKEY_PASSWORD=v", &["valkey-server"]), "- v -");
    }
}
