//! Commands that messages suggest.

pub use balsa_terminal::shell_word;

/// How the user of a Compose cluster runs this program.
pub const COMPOSE: &str = "docker compose run --rm balsa";

/// The name by which the user runs this program: `balsa`, or `cargo balsa` in a checkout.
pub fn command() -> &'static str {
    static NAME: std::sync::OnceLock<String> = std::sync::OnceLock::new();
    NAME.get_or_init(|| std::env::var("BALSA_COMMAND").unwrap_or_else(|_| "balsa".to_owned()))
}
