//! URL query strings and percent-decoding. Malformed escapes are kept as text; invalid UTF-8 is replaced.

/// A decoded query string: names and values in order.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Query {
    pairs: Vec<(String, String)>,
}

impl Query {
    /// Parses the text after the `?`.
    pub fn parse(raw: &str) -> Self {
        Self { pairs: form_urlencoded::parse(raw.as_bytes()).into_owned().collect() }
    }

    /// A parameter's first value.
    pub fn first(&self, name: &str) -> Option<&str> {
        self.pairs.iter().find(|(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    /// A parameter's first value; empty if it is absent.
    pub fn get(&self, name: &str) -> &str {
        self.first(name).unwrap_or_default()
    }

    /// All values of a parameter.
    pub fn all(&self, name: &str) -> Vec<&str> {
        self.pairs.iter().filter(|(key, _)| key == name).map(|(_, value)| value.as_str()).collect()
    }

    /// Whether a parameter is present.
    pub fn has(&self, name: &str) -> bool {
        self.first(name).is_some()
    }

    /// A boolean as Kubernetes reads it: true unless absent, `0`, or `false` in any letter case.
    pub fn flag(&self, name: &str) -> bool {
        self.first(name).is_some_and(|value| value != "0" && !value.eq_ignore_ascii_case("false"))
    }
}

/// Encodes every byte but ASCII letters, digits and those in `plain`.
pub fn percent_encoded(text: &str, plain: &[u8]) -> String {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || plain.contains(&byte);
    text.bytes().map(|byte| if is_plain(byte) { char::from(byte).to_string() } else { format!("%{byte:02X}") }).collect()
}

/// Decodes a path segment or header name. Unlike in a query, `+` is not a space.
pub fn percent_decoded(text: &str) -> String {
    percent_encoding::percent_decode_str(text).decode_utf8_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_decoded_in_order() {
        let query = Query::parse("labelSelector=a%3Db%2Cc&&command=a%2Bb+c%&command=%zz&x");
        assert_eq!(query.get("labelSelector"), "a=b,c");
        assert_eq!(query.all("command"), ["a+b c%", "%zz"]);
        assert_eq!((query.first("x"), query.first("y")), (Some(""), None));
        assert_eq!(percent_decoded("a+b%3A%ff"), "a+b:\u{fffd}");
    }

    #[test]
    fn only_zero_and_false_turn_a_flag_off() {
        for raw in ["x", "x=", "x=1", "x=true", "x=yes", "x=f", "x=1&x=0"] {
            assert!(Query::parse(raw).flag("x"), "{raw}");
        }
        for raw in ["", "x=0", "x=false", "x=fAlSe"] {
            assert!(!Query::parse(raw).flag("x"), "{raw}");
        }
    }
}
