//! Layout for pipes and for terminals of several widths.

use std::time::Duration;

use crate::{Line, Screen, Style, Text, progress};

fn at(width: usize, text: impl Into<Text>) -> String {
    text.into().render(Screen { width: Some(width), has_colour: false })
}

#[test]
fn a_terminal_wraps_with_a_hanging_indent_and_a_pipe_does_not() {
    let line = Line::from("  - ").hang().with(Style::Bad, "one two three four");
    assert_eq!(at(14, line.clone()), "  - one two\n    three four\n");
    assert_eq!(Text::from(line).to_string(), "  - one two three four\n");
    assert_eq!(at(10, Line::from("  日本語 日本語")), "  日本語\n  日本語\n");
    assert_eq!(at(10, Line::from("- ").hang().plain("one  ").aside("(a b)")), "- one\n  (a b)\n");
    assert_eq!(at(1, Line::from("a b")), "a\nb\n");
}

#[test]
fn commands_and_links_are_never_broken() {
    assert_eq!(at(12, Line::from("  ").with(Style::Command, "kubectl get  pods")), "  kubectl get  pods\n");
    assert_eq!(at(12, Line::from("see `kubectl get pods` or http://a/b-c")), "see\n`kubectl get pods`\nor\nhttp://a/b-c\n");
    assert_eq!(at(6, Line::from("a ` b c d `e f g`")), "a ` b\nc d\n`e f g`\n");
}

#[test]
fn a_command_stays_whole_beside_stray_backticks_and_in_a_table() {
    let command = "`kubectl get pods 'a`b' -n shop --show-labels`";
    for (before, after) in
        [("the log has `ls' and a`b:", "shows it"), ("run", "after `ls' failed"), ("`a`, then", "or `b` or ``")]
    {
        let line = Line::from(format!("{before} {command} {after}"));
        let table = Text::table(["NODE", "FIX", "N"], [["node1".into(), line.clone(), "1".into()]], 2);
        for screen in (1..100).flat_map(|width| [at(width, line.clone()), at(width, table.clone())]) {
            assert!(screen.contains(command), "{screen}");
        }
    }
}

#[test]
fn only_code_chooses_a_style() {
    let text = Text::from(Style::Bold.of("a b\x1b[31m\n").plain(" \u{9b}1m"));
    assert_eq!(text.render(Screen { width: Some(80), has_colour: true }), "\x1b[1ma b\\x1b[31m\\n\x1b[0m \\x9b1m\n");
}

#[test]
fn a_message_keeps_its_lines_and_tabs() {
    assert_eq!(Text::message(Line::from("x: "), "a\r\n\tb\n").to_string(), "x: a\n\tb\n\n");
}

#[test]
fn a_table_wraps_its_widest_column_or_moves_it_below() {
    let table = Text::table(["NODE", "REASON", "N"], [["größer", "it has too little memory left", "1"].map(Line::from)], 2);
    assert_eq!(table.to_string(), "NODE    REASON                         N\ngrößer  it has too little memory left  1\n");
    assert_eq!(at(31, table.clone()), "NODE    REASON                N\ngrößer  it has too little     1\n        memory left\n");
    assert_eq!(at(28, table), "NODE    N\ngrößer  1\n  reason: it has too little\n          memory left\n");
}

#[test]
fn progress_appears_late_and_fits_one_row() {
    let frame = |title, ms| progress::frame(title, Duration::from_millis(ms), 20).map(|line| line.render(false));
    assert_eq!(frame("reading", 100), None);
    assert_eq!(frame("", 3000), None);
    assert_eq!(frame("reading the history", 3000).as_deref(), Some("  ⠋ reading th  3 s"));
}
