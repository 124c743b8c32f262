//! What a cluster is: its settings, the layout that follows from them, and the labels that mark its containers.

pub mod adopt;
pub mod components;
pub mod kind_file;
pub mod layout;
pub mod machine;
pub mod name;
pub mod owner;
pub mod published;
pub mod role;
pub mod settings;
pub mod shape;
pub mod stand_in;
pub mod subnet;
