//! Escaping, so that users' text cannot control a terminal.

/// Control characters, and those that reorder or break a line.
pub(crate) fn is_unsafe(c: char) -> bool {
    c.is_control() || matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

pub(crate) fn escaped(text: &str, keeps: impl Fn(char) -> bool) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            _ if !is_unsafe(c) || keeps(c) => out.push(c),
            '\n' | '\r' | '\t' => out.extend(c.escape_default()),
            ..='\u{ff}' => out += &format!("\\x{:02x}", u32::from(c)),
            _ => out += &format!("\\u{:04x}", u32::from(c)),
        }
    }
    out
}

/// Escapes control characters, so that text cannot move the cursor or retitle the window. Line ends and tabs stay.
pub fn printable(text: &str) -> String {
    escaped(&text.replace("\r\n", "\n"), |c| matches!(c, '\n' | '\t'))
}

/// Text from an object, a log or a probe as part of one line: it cannot forge a line of its own either.
pub fn line(text: &str) -> String {
    escaped(text, |_| false)
}

/// Text for HTML and XML, in content and in attributes with double quotes. Control characters are left to the caller.
pub fn markup(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}

/// JSON for people and programs. It escapes the control characters that JSON would allow raw.
pub fn json(value: &impl serde::Serialize) -> serde_json::Result<String> {
    let escape = |c: char| if is_unsafe(c) && c != '\n' { format!("\\u{:04x}", u32::from(c)) } else { c.to_string() };
    Ok(serde_json::to_string_pretty(value)?.chars().map(escape).collect::<String>() + "\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escape_sequences_are_shown_not_obeyed() {
        assert_eq!(printable("a\u{1b}[2J\r\n\tb\rc\u{9b}"), "a\\x1b[2J\n\tb\\rc\\x9b");
        assert_eq!(line("é\u{7}\n- forged\u{202e}"), r"é\x07\n- forged\u202e");
        let text = "\u{1b}\u{9b}\u{7f}\n";
        let printed = json(&text).expect("JSON");
        assert!(printed.trim_end().chars().all(|c| c.is_ascii_graphic()), "{printed}");
        assert_eq!(serde_json::from_str::<String>(&printed).expect("JSON"), text);
    }
}
