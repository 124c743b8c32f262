//! A local cluster as a record: what it is ([`settings`], [`layout`]), where it is ([`folder`], [`index`], [`locate`]), what on the
//! engine belongs to it ([`owner`]), and what `up`, `down` and Compose may do to it ([`plan`], [`members`]).
//!
//! The plans are pure. The program carries them out on the Docker Engine, and `sequence_tests` on a model of one.

#![forbid(unsafe_code)]

pub mod adopt;
pub mod files;
pub mod folder;
pub mod index;
pub mod kubeconfig;
pub mod layout;
pub mod locate;
pub mod lock;
pub mod members;
pub mod owner;
pub mod plan;
pub mod settings;
pub mod wipe;

#[cfg(test)]
mod sequence_tests;

/// What a person types for this program: `balsa`, or `cargo balsa` in a checkout.
pub fn command() -> &'static str {
    static NAME: std::sync::OnceLock<String> = std::sync::OnceLock::new();
    NAME.get_or_init(|| std::env::var("BALSA_COMMAND").unwrap_or_else(|_| "balsa".to_owned()))
}

/// Text as one word of a shell command.
pub fn shell_word(text: &str) -> String {
    let is_plain = !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || "/._-+".contains(c));
    if is_plain { text.to_owned() } else { format!("'{}'", text.replace('\'', r"'\''")) }
}
