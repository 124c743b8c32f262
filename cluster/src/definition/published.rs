//! How a process in a container learns of the published ports that were moved one by one.

use anyhow::{Context as _, Result};
use clap::Args;

use crate::definition::layout::Layout;

/// The Compose file sets it in the environment, which the program of an image that was not rebuilt ignores.
pub const VARIABLE: &str = "BALSA_PUBLISHED";

/// The published ports of the services that have no flag for theirs.
#[derive(Args, Debug, Clone, Default)]
pub struct Published {
    /// Published ports that do not follow from --api-port and --store-port.
    #[arg(long, env = VARIABLE, hide = true, value_name = "SERVICE=PORT", value_delimiter = ',', value_parser = parse)]
    published: Vec<(String, u16)>,
}

fn parse(text: &str) -> Result<(String, u16)> {
    let (service, port) = text.split_once('=').context("use SERVICE=PORT")?;
    Ok((service.to_owned(), port.parse()?))
}

impl Published {
    /// The layout with those of these ports that differ from its own.
    pub fn applied_to(&self, layout: Layout) -> Layout {
        let derived = layout.derived_ports();
        Layout { moved_ports: self.published.iter().filter(|port| !derived.contains(port)).cloned().collect(), ..layout }
    }
}

/// The flags that hand a layout's moved ports on.
pub fn flags(layout: &Layout) -> String {
    layout.moved_ports.iter().map(|(service, port)| format!("--published={service}={port} ")).collect()
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::definition::settings::Settings;
    use crate::plan::{self, Facts};

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        published: Published,
    }

    fn applied(flags: &str, api_port: u16) -> Layout {
        let line = Line::parse_from(["x"].into_iter().chain(flags.split_whitespace()));
        line.published.applied_to(Layout { api_port, ..Layout::default() })
    }

    #[test]
    fn each_port_moves_alone_until_up_gets_the_flag_that_it_follows_from() {
        let all = "--published=apiserver2=16443,scheduler1=10260,scheduler2=20260,observer=10261";
        assert_eq!(applied(all, 6443), Layout::default(), "the record stays as earlier versions read it");
        let moved = applied(&format!("{all},store2=7000"), 7443);
        assert_eq!((moved.api_ports(), moved.store_ports()), (vec![7443, 16443, 10260, 20260, 10261], vec![2379, 7000, 32379]));
        assert_eq!(applied(&flags(&moved), 7443), moved);

        let saved = crate::disk::folder::Saved { settings: moved.settings(), ..Default::default() };
        let facts = Facts {
            name: moved.cluster.clone(),
            content: crate::disk::folder::Content::Cluster(saved.into()),
            ..Facts::default()
        };
        let up =
            |api_port| plan::up(&facts, &Settings { api_port, ..Settings::default() }, None, &|_| true).expect("a plan").layout;
        assert_eq!(up(None).moved_ports, moved.moved_ports);
        assert_eq!(up(Some(7443)).moved_ports, [("store2".to_owned(), 7000)].into());
    }
}
