//! The Rust solutions, compiled into the grader. Their records are the protocol's types; their functions supply the right
//! answer that a verdict quotes. They never decide a verdict: the rules of the worlds do.
//!
//! The macros are the grader's versions of those in `kit/protocol.rs`.

macro_rules! record {
    ($item:item) => {
        #[derive(Clone, PartialEq, serde::Serialize, serde::Deserialize)]
        #[serde(deny_unknown_fields)]
        $item
    };
}

macro_rules! choice {
    (pub enum $name:ident { $($variant:ident = $text:literal,)* }) => {
        #[derive(Clone, Copy, PartialEq, serde::Serialize, serde::Deserialize)]
        #[serde(try_from = "String")]
        pub enum $name { $(#[serde(rename = $text)] $variant,)* }

        impl TryFrom<String> for $name {
            type Error = String;

            fn try_from(text: String) -> Result<Self, String> {
                match text.as_str() {
                    $($text => Ok(Self::$variant),)*
                    _ => Err(format!("expected one of {:?}", [$($text),*])),
                }
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, out: &mut std::fmt::Formatter) -> std::fmt::Result {
                out.write_str(match self { $(Self::$variant => $text,)* })
            }
        }
    };
}

macro_rules! functions {
    ($($function:ident),*) => {};
}

#[path = "../kit/controller/lab.rs"]
pub mod controller;
#[path = "../kit/detective/lab.rs"]
pub mod detective;
#[path = "../kit/election/lab.rs"]
pub mod election;
#[path = "../kit/lock/lab.rs"]
pub mod lock;
#[path = "../kit/log/lab.rs"]
pub mod log;
#[path = "../kit/reads/lab.rs"]
pub mod reads;
#[path = "../kit/scheduler/lab.rs"]
pub mod scheduler;
#[path = "../kit/watch/lab.rs"]
pub mod watch;
