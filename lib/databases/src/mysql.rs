//! The protocol of MySQL and MariaDB: the login by `mysql_native_password` or `caching_sha2_password`, and text queries.

use ring::digest::{self, SHA1_FOR_LEGACY_USE_ONLY, SHA256};
use rsa::pkcs8::DecodePublicKey as _;
use rsa::{Oaep, PublicKey};

use crate::Login;
use crate::error::{Error, Kind, Result};
use crate::sql::{COLUMNS, COMMENT, Dialect, Rows, TABLE};
use crate::wire::{Fields, Wire, text, xor};

/// LONG_PASSWORD, PROTOCOL_41, TRANSACTIONS, SECURE_CONNECTION and PLUGIN_AUTH.
const CAPABILITIES: u32 = 0x1 | 0x200 | 0x2000 | 0x8000 | 0x8_0000;
const CONNECT_WITH_DB: u32 = 0x8;
const MAX_PACKET: u32 = 1 << 24;
const UTF8MB4: u8 = 45;
const NONCE: usize = 20;
const NATIVE: &str = "mysql_native_password";
const CACHING: &str = "caching_sha2_password";

/// The first bytes of packets.
const OK: u8 = 0x00;
const MORE: u8 = 0x01;
const QUERY: u8 = 0x03;
const NULL: u8 = 0xfb;
const END_OR_SWITCH: u8 = 0xfe;
const ERROR: u8 = 0xff;

/// Ends the table's comment if its database was made for it.
const WITH_DATABASE: &str = ", with its database";

pub struct Mysql {
    wire: Wire,
    sequence: u8,
    /// The login names no database, so the table is in one of the same name.
    has_own_database: bool,
}

/// From the "Server Error Message Reference". A deadlock (1213) is not listed: Galera also gives it for a commit that it has
/// sent to the other nodes before it lost them. Before a commit every error is a failure anyway.
pub fn kind_of(code: usize) -> Kind {
    match code {
        1146 => Kind::NoTable,
        // Access is denied, the host is not allowed, the password has expired, or TLS is required.
        1044 | 1045 | 1130 | 1142 | 1698 | 1820 | 1862 | 3159 => Kind::Final,
        // An unknown database, a duplicate key, a lock's timeout, and a server or transaction that is read-only.
        1049 | 1062 | 1205 | 1290 | 1792 | 1836 => Kind::Refused,
        _ => Kind::Unknown,
    }
}

fn error(mut fields: Fields<'_>) -> Result<Error> {
    let code = fields.little_endian(2)?;
    if fields.0.starts_with(b"#") {
        fields.bytes(6)?;
    }
    // MariaDB tells an account that needs TLS only that access is denied.
    let hint = match code {
        1045 => "; the password is wrong, or the account requires TLS, which the built-in clients do not have",
        3159 => "; the built-in clients have no TLS",
        _ => "",
    };
    Ok(Error::new(kind_of(code), format!("{} ({code}){hint}", text(fields.0))))
}

fn length_encoded(fields: &mut Fields<'_>) -> Result<usize> {
    match fields.little_endian(1)? {
        0xfc => fields.little_endian(2),
        0xfd => fields.little_endian(3),
        0xfe => fields.little_endian(8),
        small => Ok(small),
    }
}

fn scramble(plugin: &str, password: &str, nonce: &[u8]) -> Result<Vec<u8>> {
    let algorithm = match plugin {
        NATIVE => &SHA1_FOR_LEGACY_USE_ONLY,
        CACHING => &SHA256,
        _ => return Err(Error::new(Kind::Final, format!("the user's plugin is {plugin}, and not {NATIVE} or {CACHING}"))),
    };
    if password.is_empty() {
        return Ok(Vec::new());
    }
    let hash = |parts: &[&[u8]]| digest::digest(algorithm, &parts.concat()).as_ref().to_vec();
    let once = hash(&[password.as_bytes()]);
    let twice = hash(&[&once]);
    Ok(xor(&once, &if plugin == NATIVE { hash(&[nonce, &twice]) } else { hash(&[&twice, nonce]) }))
}

/// The server's usual plugin, and its nonce.
fn greeting(mut fields: Fields<'_>) -> Result<(String, Vec<u8>)> {
    if fields.bytes(1)? != [10] {
        return Err(Error::malformed());
    }
    // The version and the connection's id.
    fields.string();
    fields.bytes(4)?;
    let first = fields.bytes(8)?;
    // The capabilities, the character set and the status.
    fields.bytes(19)?;
    let nonce = [first, fields.bytes(NONCE - 8)?].concat();
    fields.bytes(1)?;
    Ok((fields.string(), nonce))
}

fn encrypted(password: &str, nonce: &[u8], pem: &[u8]) -> Option<Vec<u8>> {
    let key = PublicKey::from_public_key_pem(text(pem).trim()).ok()?;
    key.encrypt(&mut rand::rng(), Oaep::<sha1::Sha1>::new(), &xor(format!("{password}\0").as_bytes(), nonce)).ok()
}

pub fn log_in(wire: Wire, login: &Login) -> Result<Mysql> {
    let password = login.password.as_deref().unwrap_or_default();
    let mut server = Mysql { wire, sequence: 0, has_own_database: login.database.is_none() };
    let greeted = server.receive().and_then(|packet| greeting(Fields(&packet)));
    let (usual, mut nonce) = greeted.map_err(|error| error.at_greeting("MySQL"))?;

    let plugin = if usual == CACHING { CACHING } else { NATIVE };
    let proof = scramble(plugin, password, &nonce)?;
    let capabilities = CAPABILITIES | if server.has_own_database { 0 } else { CONNECT_WITH_DB };
    let header = [&capabilities.to_le_bytes()[..], &MAX_PACKET.to_le_bytes(), &[UTF8MB4], &[0; 23]].concat();
    let user = format!("{}\0", login.user.as_deref().unwrap_or("root"));
    let names = String::from_iter(login.database.as_deref().into_iter().chain([plugin]).map(|name| format!("{name}\0")));
    server.send(&[&header, user.as_bytes(), &[proof.len() as u8], &proof, names.as_bytes()])?;
    loop {
        match server.receive()?.as_slice() {
            [OK, ..] => break,
            [END_OR_SWITCH, rest @ ..] => {
                let mut fields = Fields(rest);
                let plugin = fields.string();
                nonce = fields.0.iter().copied().take(NONCE).collect();
                server.send(&[&scramble(&plugin, password, &nonce)?])?;
            }
            // The password was in the server's cache.
            [MORE, 3] => {}
            // It was not, and has to be sent: this asks for the key to encrypt it with.
            [MORE, 4] => server.send(&[&[2]])?,
            [MORE, pem @ ..] => server.send(&[&encrypted(password, &nonce, pem).ok_or_else(Error::malformed)?])?,
            _ => return Err(Error::malformed()),
        }
    }
    server.query("SET autocommit = 1")?;
    Ok(server)
}

impl Mysql {
    fn send(&mut self, parts: &[&[u8]]) -> Result<()> {
        let body = parts.concat();
        self.wire.send(&[&body.len().to_le_bytes()[..3], &[self.sequence], &body])
    }

    /// A packet that is no error.
    fn receive(&mut self) -> Result<Vec<u8>> {
        let header = self.wire.bytes(4)?;
        self.sequence = header[3].wrapping_add(1);
        let packet = self.wire.bytes(Fields(&header).little_endian(3)?)?;
        match packet.as_slice() {
            [ERROR, rest @ ..] => Err(error(Fields(rest))?),
            _ => Ok(packet),
        }
    }

    /// The next of a result's columns or rows.
    fn next_in_list(&mut self) -> Result<Option<Vec<u8>>> {
        let packet = self.receive()?;
        // A row starts with that byte only if it has 16 MiB.
        Ok((packet.first() != Some(&END_OR_SWITCH)).then_some(packet))
    }
}

impl Dialect for Mysql {
    fn query(&mut self, statement: &str) -> Result<Rows> {
        self.sequence = 0;
        self.send(&[&[QUERY], statement.as_bytes()])?;
        let mut rows = Rows::default();
        if let [OK, rest @ ..] = self.receive()?.as_slice() {
            rows.changed = length_encoded(&mut Fields(rest))?;
            return Ok(rows);
        }
        while self.next_in_list()?.is_some() {}
        while let Some(row) = self.next_in_list()? {
            let mut fields = Fields(&row);
            let length = if row.first() == Some(&NULL) { 0 } else { length_encoded(&mut fields)? };
            rows.values.push(text(fields.bytes(length)?));
        }
        Ok(rows)
    }

    fn table(&self) -> String {
        if self.has_own_database { format!("{TABLE}.{TABLE}") } else { TABLE.to_owned() }
    }

    fn comment(&mut self) -> Result<Option<String>> {
        let schema = if self.has_own_database { format!("'{TABLE}'") } else { "DATABASE()".to_owned() };
        let condition = format!("table_schema = {schema} AND table_name = '{TABLE}'");
        Ok(self.query(&format!("SELECT table_comment FROM information_schema.tables WHERE {condition}"))?.values.pop())
    }

    fn create(&mut self) -> Result<()> {
        let mut comment = COMMENT.to_owned();
        let found = self.query(&format!("SELECT 1 FROM information_schema.schemata WHERE schema_name = '{TABLE}'"))?;
        if self.has_own_database && found.values.is_empty() {
            self.query(&format!("CREATE DATABASE {TABLE}"))?;
            comment += WITH_DATABASE;
        }
        self.query(&format!("CREATE TABLE {} {COLUMNS} ENGINE = InnoDB COMMENT = '{comment}'", self.table())).map(drop)
    }

    fn remove(&mut self, comment: &str) -> Result<()> {
        let tables = self.query(&format!("SELECT 1 FROM information_schema.tables WHERE table_schema = '{TABLE}'"))?;
        if comment.ends_with(WITH_DATABASE) && tables.values.len() == 1 {
            return self.query(&format!("DROP DATABASE {TABLE}")).map(drop);
        }
        self.query(&format!("DROP TABLE {}", self.table())).map(drop)
    }

    fn on_conflict(&self) -> &'static str {
        "ON DUPLICATE KEY UPDATE"
    }

    fn begin(&mut self, level: &str) -> Result<()> {
        self.query(&format!("SET TRANSACTION ISOLATION LEVEL {level}"))?;
        self.query("START TRANSACTION").map(drop)
    }
}
