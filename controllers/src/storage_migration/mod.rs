//! Carries out `StorageVersionMigration`s, one at a time: every object of the resource gets an empty patch, and the API server
//! stores it again if its version or its encryption key is not the current one.
//!
//! After a migration of a custom resource, `status.storedVersions` of its definition names the storage version alone.

mod execute;
mod plan;

pub use execute::Migrations;
