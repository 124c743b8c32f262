//! PostgreSQL's protocol 3.0: the login by password, MD5 or SCRAM, and simple queries.

use std::num::NonZeroU32;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use md5::{Digest as _, Md5};
use ring::rand::SystemRandom;
use ring::{digest, hmac, pbkdf2};

use crate::Login;
use crate::error::{Error, Kind, Result};
use crate::sql::{COLUMNS, COMMENT, Dialect, Rows, TABLE};
use crate::wire::{Fields, Wire, text, xor};

const VERSION: [u8; 4] = [0, 3, 0, 0];
/// The default is 4,096.
const MAX_ITERATIONS: u32 = 1_000_000;

pub struct Postgres(Wire);

/// By the SQLSTATE, from the manual's appendix "PostgreSQL Error Codes". A server that ends a session (57P01) or fails to write
/// (53, 58, XX) may have committed before.
pub fn kind_of(state: &str) -> Kind {
    match (state.get(..2).unwrap_or_default(), state) {
        (_, "42P01") => Kind::NoTable,
        // A wrong login, an unknown database, a missing privilege.
        ("28" | "3D", _) | (_, "42501") => Kind::Final,
        // statement_completion_unknown
        (_, "40003") => Kind::Unknown,
        // Rollbacks, a read-only transaction, broken constraints, and statements that cannot run.
        ("40" | "25" | "23" | "42" | "3F" | "0A", _) | (_, "55P03") => Kind::Refused,
        _ => Kind::Unknown,
    }
}

fn error(mut fields: Fields<'_>) -> Error {
    let mut state = String::new();
    let mut message = String::new();
    while let Ok([name]) = fields.bytes(1) {
        let value = fields.string();
        match name {
            b'C' => state = value,
            b'M' => message = value,
            _ => {}
        }
    }
    // The text is translated, so only the code tells that pg_hba.conf has refused the connection.
    let hint = if state == "28000" { "; note that the built-in clients have no TLS" } else { "" };
    Error::new(kind_of(&state), format!("{message} ({state}){hint}"))
}

fn md5_hex(parts: &[&[u8]]) -> String {
    hex::encode(Md5::digest(parts.concat()))
}

/// The client's last message of SCRAM-SHA-256 (RFC 5802). `first` is its first one, without the header.
pub fn scram_proof(password: &str, first: &str, challenge: &str) -> Option<String> {
    let field = |name: &str| challenge.split(',').find_map(|field| field.strip_prefix(name));
    let iterations = field("i=")?.parse::<NonZeroU32>().ok().filter(|count| count.get() <= MAX_ITERATIONS)?;
    let mut salted = [0; digest::SHA256_OUTPUT_LEN];
    pbkdf2::derive(
        pbkdf2::PBKDF2_HMAC_SHA256,
        iterations,
        &STANDARD.decode(field("s=")?).ok()?,
        password.as_bytes(),
        &mut salted,
    );
    let sign = |key: &[u8], message: &str| hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), message.as_bytes());
    let client_key = sign(&salted, "Client Key");
    let stored_key = digest::digest(&digest::SHA256, client_key.as_ref());
    let last = format!("c=biws,r={}", field("r=")?);
    let signature = sign(stored_key.as_ref(), &format!("{first},{challenge},{last}"));
    Some(format!("{last},p={}", STANDARD.encode(xor(client_key.as_ref(), signature.as_ref()))))
}

pub fn log_in(wire: Wire, login: &Login) -> Result<Postgres> {
    let user = login.user.as_deref().unwrap_or("postgres");
    let database = login.database.as_deref().unwrap_or("postgres");
    let password =
        || login.password.as_deref().ok_or_else(|| Error::new(Kind::Final, format!("the user {user} needs a password")));
    let nonce =
        ring::rand::generate::<[u8; 18]>(&SystemRandom::new()).map_err(|_| Error::new(Kind::NotSent, "no random numbers"))?;
    let scram_first = format!("n=,r={}", STANDARD.encode(nonce.expose()));

    let mut server = Postgres(wire);
    let parameters = format!("user\0{user}\0database\0{database}\0application_name\0balsa chaos\0\0");
    server.send(b"", &[&VERSION, parameters.as_bytes()])?;
    loop {
        let (tag, body) = server.receive().map_err(|error| error.at_greeting("PostgreSQL"))?;
        let mut fields = Fields(&body);
        let method = match tag {
            b'Z' => return Ok(server),
            b'E' => return Err(error(fields)),
            b'R' => fields.big_endian(4)?,
            _ => continue,
        };
        match method {
            // Accepted; the server's own proof, which only a client with secrets to send would need.
            0 | 12 => {}
            3 => server.send(b"p", &[password()?.as_bytes(), b"\0"])?,
            5 => {
                let hash = md5_hex(&[md5_hex(&[password()?.as_bytes(), user.as_bytes()]).as_bytes(), fields.0]);
                server.send(b"p", &[b"md5", hash.as_bytes(), b"\0"])?;
            }
            10 => {
                let first = format!("n,,{scram_first}");
                server.send(b"p", &[b"SCRAM-SHA-256\0", &(first.len() as u32).to_be_bytes(), first.as_bytes()])?;
            }
            11 => {
                let proof = scram_proof(password()?, &scram_first, &text(fields.0)).ok_or_else(Error::malformed)?;
                server.send(b"p", &[proof.as_bytes()])?;
            }
            _ => return Err(Error::new(Kind::Final, "the server wants another login than by password, MD5 or SCRAM")),
        }
    }
}

impl Postgres {
    /// The first message has no tag.
    fn send(&mut self, tag: &[u8], parts: &[&[u8]]) -> Result<()> {
        let body = parts.concat();
        self.0.send(&[tag, &(body.len() as u32 + 4).to_be_bytes(), &body])
    }

    fn receive(&mut self) -> Result<(u8, Vec<u8>)> {
        let header = self.0.bytes(5)?;
        let length = Fields(&header[1..]).big_endian(4)?.checked_sub(4).ok_or_else(Error::malformed)?;
        Ok((header[0], self.0.bytes(length)?))
    }
}

impl Dialect for Postgres {
    fn query(&mut self, statement: &str) -> Result<Rows> {
        self.send(b"Q", &[statement.as_bytes(), b"\0"])?;
        let mut rows = Rows::default();
        let mut failure: Option<Error> = None;
        loop {
            let (tag, body) = match self.receive() {
                Ok(message) => message,
                // An error that ends the session can follow a commit, whatever its code.
                Err(broken) => return Err(failure.map_or(broken, |last| Error { kind: Kind::Unknown, ..last })),
            };
            let mut fields = Fields(&body);
            match tag {
                b'D' => {
                    fields.bytes(2)?;
                    let length = fields.big_endian(4)?;
                    let is_null = length == u32::MAX as usize;
                    rows.values.push(if is_null { String::new() } else { text(fields.bytes(length)?) });
                }
                b'C' => rows.changed = fields.string().rsplit(' ').next().and_then(|count| count.parse().ok()).unwrap_or(0),
                b'E' => failure = Some(error(fields)),
                b'Z' => return failure.map_or(Ok(rows), Err),
                _ => {}
            }
        }
    }

    fn table(&self) -> String {
        TABLE.to_owned()
    }

    fn comment(&mut self) -> Result<Option<String>> {
        let statement = format!("SELECT obj_description(oid, 'pg_class') FROM pg_class WHERE oid = to_regclass('{TABLE}')");
        Ok(self.query(&statement)?.values.pop())
    }

    /// The statements of one query are one transaction.
    fn create(&mut self) -> Result<()> {
        self.query(&format!("CREATE TABLE {TABLE} {COLUMNS}; COMMENT ON TABLE {TABLE} IS '{COMMENT}'")).map(drop)
    }

    fn remove(&mut self, _comment: &str) -> Result<()> {
        self.query(&format!("DROP TABLE {TABLE}")).map(drop)
    }

    fn on_conflict(&self) -> &'static str {
        "ON CONFLICT (run, k) DO UPDATE SET"
    }

    fn begin(&mut self, level: &str) -> Result<()> {
        self.query(&format!("BEGIN ISOLATION LEVEL {level}")).map(drop)
    }
}
