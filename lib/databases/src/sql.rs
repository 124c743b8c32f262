//! The operations as SQL, on one table with a row for each key of each run. Statements hold only numbers and our own names.

use serde_json::{Value, json};

use crate::error::{Error, Kind, Result};
use crate::wire::number;
use crate::{Database, Level, Settings, Step};

pub const TABLE: &str = "balsa_chaos";
pub const COLUMNS: &str = "(run BIGINT, k BIGINT, v TEXT NOT NULL, PRIMARY KEY (run, k))";
/// A table is ours if its comment starts with this.
pub const COMMENT: &str = "Made by balsa chaos";

/// The result of a statement.
#[derive(Default)]
pub struct Rows {
    /// The first column; NULL is empty.
    pub values: Vec<String>,
    pub changed: usize,
}

/// A connection, and the statements in which servers differ.
pub trait Dialect {
    fn query(&mut self, statement: &str) -> Result<Rows>;
    /// The table's name in statements.
    fn table(&self) -> String;
    /// `None` if there is no such table.
    fn comment(&mut self) -> Result<Option<String>>;
    fn create(&mut self) -> Result<()>;
    fn remove(&mut self, comment: &str) -> Result<()>;
    /// Follows an INSERT, and precedes what is assigned if the key exists.
    fn on_conflict(&self) -> &'static str;
    fn begin(&mut self, level: &str) -> Result<()>;
}

pub struct Table<D> {
    server: D,
    run: u32,
    level: Level,
}

impl<D: Dialect> Table<D> {
    pub fn new(server: D, settings: &Settings) -> Self {
        Self { server, run: settings.run, level: settings.level }
    }

    fn insert(&self, key: i64, value: i64) -> String {
        format!("INSERT INTO {} (run, k, v) VALUES ({}, {key}, '{value}')", self.server.table(), self.run)
    }

    fn select(&self, key: i64) -> String {
        format!("SELECT v FROM {} WHERE run = {} AND k = {key}", self.server.table(), self.run)
    }

    /// A server that has lost the table, or has not got it yet, has no data.
    fn numbers(&mut self, statement: &str) -> Result<Vec<i64>> {
        match self.server.query(statement) {
            Ok(rows) => rows.values.iter().map(|value| number(value)).collect(),
            Err(error) if error.kind == Kind::NoTable => Ok(Vec::new()),
            Err(error) => Err(error),
        }
    }

    /// All of a transaction but its commit.
    fn run_steps(&mut self, steps: &[Step]) -> Result<Value> {
        self.server.begin(match self.level {
            Level::ReadUncommitted => "READ UNCOMMITTED",
            Level::ReadCommitted => "READ COMMITTED",
            Level::RepeatableRead => "REPEATABLE READ",
            Level::Serializable => "SERIALIZABLE",
        })?;
        let mut answers = Vec::new();
        for (name, key, element) in steps {
            if let Some(element) = element {
                let update = format!("{} v = CONCAT({}.v, ',{element}')", self.server.on_conflict(), self.server.table());
                self.server.query(&format!("{} {update}", self.insert(*key, *element)))?;
                answers.push(json!([name, key, element]));
            } else {
                let rows = self.server.query(&self.select(*key))?;
                let list: Result<Vec<i64>> = rows.values.iter().flat_map(|list| list.split(',')).map(number).collect();
                answers.push(json!([name, key, list?]));
            }
        }
        Ok(answers.into())
    }
}

impl<D: Dialect> Database for Table<D> {
    fn set_up(&mut self) -> Result<()> {
        match self.server.comment()? {
            None => self.server.create(),
            Some(comment) if comment.starts_with(COMMENT) => Ok(()),
            Some(_) => Err(Error::new(Kind::Final, format!("there is a table {TABLE} that Balsa has not made"))),
        }
    }

    fn tear_down(&mut self) -> Result<()> {
        match self.server.comment()? {
            Some(comment) if comment.starts_with(COMMENT) => self.server.remove(&comment),
            _ => Ok(()),
        }
    }

    fn keys(&mut self) -> Result<Vec<i64>> {
        self.numbers(&format!("SELECT k FROM {} WHERE run = {}", self.server.table(), self.run))
    }

    fn get(&mut self, key: i64) -> Result<Option<i64>> {
        Ok(self.numbers(&self.select(key))?.pop())
    }

    fn put(&mut self, key: i64, value: i64) -> Result<()> {
        self.server.query(&format!("{} {} v = '{value}'", self.insert(key, value), self.server.on_conflict())).map(drop)
    }

    fn delete(&mut self, key: i64) -> Result<()> {
        self.server.query(&format!("DELETE FROM {} WHERE run = {} AND k = {key}", self.server.table(), self.run)).map(drop)
    }

    fn swap(&mut self, key: i64, old: Option<i64>, new: i64) -> Result<bool> {
        let table = self.server.table();
        let statement = match old {
            Some(old) => format!("UPDATE {table} SET v = '{new}' WHERE run = {} AND k = {key} AND v = '{old}'", self.run),
            None => self.insert(key, new),
        };
        Ok(self.server.query(&statement)?.changed == 1)
    }

    fn transact(&mut self, steps: &[Step]) -> Result<Value> {
        let error = match self.run_steps(steps) {
            Ok(answers) => return self.server.query("COMMIT").map(|_| answers),
            Err(error) => error,
        };
        // Without a commit there is no effect. If it cannot be rolled back here, closing the connection does that.
        if error.keeps_connection() && self.server.query("ROLLBACK").is_err() {
            return Err(Error { kind: Kind::NotSent, ..error });
        }
        Err(error.before_write())
    }
}
