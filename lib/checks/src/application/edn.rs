//! Reads EDN, the notation of Jepsen's histories, as JSON values.
//!
//! Keywords, symbols and characters become strings; lists, vectors and sets become arrays; tags are dropped.

use serde_json::{Map, Value};

const MAX_DEPTH: usize = 64;

pub(super) struct Reader<'a> {
    /// What has not been read.
    pub rest: &'a str,
}

fn is_blank(byte: u8) -> bool {
    byte.is_ascii_whitespace() || byte == b','
}

fn scalar(token: &str) -> Value {
    match token {
        "nil" => Value::Null,
        "true" => true.into(),
        "false" => false.into(),
        _ if token.starts_with(':') => token[1..].into(),
        _ => {
            // The suffixes ask for arbitrary precision.
            let number = token.strip_suffix(['N', 'M']).unwrap_or(token);
            match number.parse::<i64>() {
                Ok(integer) => integer.into(),
                Err(_) if number.contains('.') => number.parse().map_or_else(|_| token.into(), Value::Number),
                // Longer integers stay text, so that two of them are never rounded to the same number.
                Err(_) => token.into(),
            }
        }
    }
}

impl<'a> Reader<'a> {
    /// The next byte after blanks and comments.
    pub fn peek(&mut self) -> Option<u8> {
        loop {
            match self.rest.bytes().next()? {
                b';' => self.rest = self.rest.split_once('\n').map_or("", |(_, rest)| rest),
                byte if is_blank(byte) => self.rest = &self.rest[1..],
                byte => return Some(byte),
            }
        }
    }

    /// Skips this text if it comes next.
    pub fn take(&mut self, text: &str) -> bool {
        self.peek();
        let Some(rest) = self.rest.strip_prefix(text) else { return false };
        self.rest = rest;
        true
    }

    pub fn value(&mut self) -> Result<Value, String> {
        self.nested(0)
    }

    fn nested(&mut self, depth: usize) -> Result<Value, String> {
        if depth > MAX_DEPTH {
            return Err(format!("it is nested deeper than the limit of {MAX_DEPTH}"));
        }
        match self.peek().ok_or("the file ends within it")? {
            b'[' => self.items("[", "]", depth).map(Value::Array),
            b'(' => self.items("(", ")", depth).map(Value::Array),
            b'{' => self.map(depth),
            b'"' => self.string(),
            b'#' if self.rest.starts_with("#{") => self.items("#{", "}", depth).map(Value::Array),
            b'#' if self.take("#_") => self.nested(depth + 1).and_then(|_| self.nested(depth + 1)),
            // `##Inf` is a value, and no tag.
            b'#' if !self.rest.starts_with("##") => {
                self.token();
                self.nested(depth + 1)
            }
            closing @ (b']' | b')' | b'}') => Err(format!("unexpected `{}`", char::from(closing))),
            _ => Ok(scalar(self.token())),
        }
    }

    fn token(&mut self) -> &'a str {
        // After a backslash, even a bracket is a character.
        let start = if self.rest.starts_with('\\') { 2 } else { 1 };
        let is_end = |byte| is_blank(byte) || matches!(byte, b'(' | b')' | b'[' | b']' | b'{' | b'}' | b'"' | b';');
        let length = self.rest.bytes().skip(start).position(is_end).map_or(self.rest.len(), |length| start + length);
        let (token, rest) = self.rest.split_at(length);
        self.rest = rest;
        token
    }

    fn items(&mut self, opening: &str, closing: &str, depth: usize) -> Result<Vec<Value>, String> {
        self.take(opening);
        let mut items = Vec::new();
        while !self.take(closing) {
            let is_discarded = self.take("#_");
            let item = self.nested(depth + 1)?;
            if !is_discarded {
                items.push(item);
            }
        }
        Ok(items)
    }

    fn map(&mut self, depth: usize) -> Result<Value, String> {
        let mut items = self.items("{", "}", depth)?.into_iter();
        let mut map = Map::new();
        while let Some(key) = items.next() {
            let key = match key {
                Value::String(name) => name,
                // Quotes would be escaped again, and double in length, at each level of maps within keys.
                other => other.to_string().replace(['"', '\\'], ""),
            };
            map.insert(key, items.next().ok_or("a map has a key without a value")?);
        }
        Ok(map.into())
    }

    fn string(&mut self) -> Result<Value, String> {
        let mut is_escaped = false;
        let is_end = |byte| {
            let is_end = byte == b'"' && !is_escaped;
            is_escaped = byte == b'\\' && !is_escaped;
            is_end
        };
        let length = self.rest.bytes().skip(1).position(is_end).ok_or("a string does not end")?;
        let (quoted, rest) = self.rest.split_at(length + 2);
        self.rest = rest;
        // The escapes are those of JSON. A string that JSON does not allow, such as one of several lines, is kept as it is written.
        Ok(serde_json::from_str(quoted).unwrap_or_else(|_| quoted[1..=length].into()))
    }
}
