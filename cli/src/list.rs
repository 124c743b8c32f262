//! `list`: the clusters of this machine.

use anyhow::Result;
use balsa_cluster::containers::present;
use balsa_cluster::disk::folder::Content;
use balsa_cluster::docker::engine::Engine;
use balsa_cluster::plan::folder_choice::Known;
use balsa_cluster::state::{select, volume};
use balsa_explain::terminal::table;

use crate::output::print;

/// Prints a line for each.
pub fn list() -> Result<()> {
    let engine = Engine::connect().inspect_err(|error| eprintln!("{error:#}")).ok();
    let containers = engine.as_ref().map(present::containers).transpose()?.unwrap_or_default();
    let header = ["NAME", "STATUS", "STORES", "APISERVERS", "NODES", "API PORT", "FOLDER"].map(str::to_owned);
    let mut rows = vec![header];
    let mut known = select::known(&containers);
    // Stopped clusters that another user or Compose has made.
    for name in engine.as_ref().map(volume::clusters).transpose()?.unwrap_or_default() {
        let folder = select::unused_folder(&name, &known).filter(|_| known.iter().all(|cluster| cluster.name != name));
        known.extend(folder.map(|folder| Known { name, folder, has_containers: false }));
    }
    rows.extend(known.into_iter().map(|cluster| row(engine.as_ref(), cluster)));
    print(&table(&rows, 3))
}

fn row(engine: Option<&Engine>, Known { name, folder, has_containers }: Known) -> [String; 7] {
    let facts = select::facts(engine, name.clone(), folder.clone(), false);
    let status = match facts.as_ref().map(|facts| (facts, &facts.content)) {
        Err(_) => "unreadable",
        Ok((_, Content::Deleting(_))) => "deleting",
        Ok((_, Content::Cluster(saved))) if saved.sides().len() > 1 => "split",
        Ok((facts, Content::Cluster(_))) if has_containers && facts.own().any(|container| container.runs) => "running",
        Ok((_, Content::Cluster(_))) if engine.is_none() => "unknown",
        Ok((_, Content::Cluster(_))) => "stopped",
        Ok(_) => "no-data",
    };
    let mut settings = facts.ok().and_then(|facts| Some(facts.saved()?.settings.clone())).unwrap_or_default();
    // Of a cluster of machines, what runs on this one.
    if let Some(own) = balsa_cluster::definition::layout::Layout::new(settings.clone()).machine {
        (settings.stores, settings.apiservers) = (Some(own.has_store().into()), Some(own.number().is_some().into()));
    }
    let [stores, apiservers, nodes] = [settings.stores, settings.apiservers, settings.nodes].map(|count| count.map(u16::from));
    let [stores, apiservers, nodes, port] = [stores, apiservers, nodes, settings.api_port]
        .map(|number| number.map_or_else(|| "-".to_owned(), |number| number.to_string()));
    [name, status.to_owned(), stores, apiservers, nodes, port, folder.display().to_string()]
}
