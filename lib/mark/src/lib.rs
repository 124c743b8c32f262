//! `#[mark(core, alone)]` above `#[test]` tells `cargo balsa test` how to run a test. `xtask/src/test/marks.rs` has the words.
//!
//! Rust's test harness lists only names, so the marks become part of the name: the test `NAME` turns into
//! `NAME::marked_core_and_alone`. Inside such a test, `super::` means the test's own module.

#![forbid(unsafe_code)]

use proc_macro::{Delimiter, Group, Ident, TokenStream, TokenTree};

/// Moves the test into a module of its name, and names the function after the marks.
#[proc_macro_attribute]
pub fn mark(marks: TokenStream, test: TokenStream) -> TokenStream {
    let words: Vec<String> = marks.into_iter().map(|token| token.to_string()).filter(|word| word != ",").collect();
    let mut tokens: Vec<TokenTree> = test.into_iter().collect();
    let keyword = tokens.iter().position(|token| token.to_string() == "fn").expect("a mark stands above a test function");
    let name = tokens[keyword + 1].clone();
    tokens[keyword + 1] = Ident::new(&format!("marked_{}", words.join("_and_")), name.span()).into();

    let mut body: TokenStream = "#[allow(unused_imports)] use super::*;".parse().expect("valid Rust");
    body.extend(tokens);
    let mut module: TokenStream = "mod".parse().expect("valid Rust");
    module.extend([name, Group::new(Delimiter::Brace, body).into()]);
    module
}
