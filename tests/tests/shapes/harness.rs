//! A small cluster from the text of a config file.

use std::fs;
use std::ops::Deref;

use balsa_tests::laptop::Laptop;
use balsa_tests::{Cluster, Said, patience, run};

/// Dereferences to [`Cluster`] for kubectl. The cluster is wiped when this is dropped.
pub struct Shaped {
    /// For Balsa's verbs. They run in its `project()`, where the config file is.
    pub laptop: Laptop,
    cluster: Cluster,
    first_port: u16,
}

impl Shaped {
    /// Starts nothing. API, store, HTTP and HTTPS get `first_port` and the three ports after it.
    pub fn new(name: &str, first_port: u16) -> Self {
        let laptop = Laptop::new(name);
        Self { cluster: Cluster { name: name.to_owned(), state: laptop.state() }, laptop, first_port }
    }

    /// [`Self::new`] and [`Self::up`].
    pub fn start(name: &str, first_port: u16, config: &str) -> Self {
        let shaped = Self::new(name, first_port);
        shaped.up(config, &[]);
        shaped
    }

    /// `up --config` with one store and one API server, and without observer and page. `flags` take the place of these choices.
    pub fn try_up(&self, config: &str, flags: &[&str]) -> Said {
        fs::write(self.laptop.project().join("config.yaml"), config).expect("a config file");
        let mut command = self.laptop.command("up", flags);
        let usual = [
            ("--config", "config.yaml".to_owned()),
            ("--stores", "1".to_owned()),
            ("--apiservers", "1".to_owned()),
            ("--no-observer", "true".to_owned()),
            ("--wait", (180 * patience()).to_string()),
            ("--api-port", self.first_port.to_string()),
            ("--store-port", (self.first_port + 1).to_string()),
            ("--http-port", (self.first_port + 2).to_string()),
            ("--https-port", (self.first_port + 3).to_string()),
        ];
        for (flag, value) in usual {
            if !flags.iter().any(|given| given.starts_with(flag)) {
                command.arg(format!("{flag}={value}"));
            }
        }
        run(&mut command)
    }

    /// The same, expecting success. Returns all that it printed.
    pub fn up(&self, config: &str, flags: &[&str]) -> String {
        self.try_up(config, flags).expect_success().printed()
    }
}

impl Deref for Shaped {
    type Target = Cluster;

    fn deref(&self) -> &Cluster {
        &self.cluster
    }
}
