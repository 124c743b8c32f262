//! The web page: the time to its first picture, from a write to the screen, and between frames. `addons/web/page/scripts/bench.ts`
//! measures; this gives it a cluster with hollow nodes.

use std::path::Path;

use anyhow::Result;
use balsa_cluster::definition::layout::Layout;
use balsa_cluster::definition::settings::Settings;
use balsa_cluster::disk::page_link;
use balsa_cluster::docker::engine;
use balsa_cluster::state::select::{self, Flags};
use balsa_host::run;

use crate::{front_end, program};

const PODS_PER_NODE: u32 = 10;

fn with_hollow_nodes(layout: &Layout, pods: u32) -> Result<()> {
    let image = run::output(&mut engine::docker(&["inspect", "--format={{.Image}}", &layout.container("node1")]))?;
    let (name, pki) = (layout.container("hollow"), format!("{}:/pki:ro", layout.state.join("pki").display()));
    let mut hollow =
        engine::docker(&["run", "--rm", "--detach", "--name", &name, "--network", &layout.network(), "-v", &pki, image.trim()]);
    let flags = format!(
        "--node-name=hollow --hollow={} --runtime=fake --listen=127.0.0.1:0 --apiservers=https://apiserver1:6444 --state-dir=/tmp/hollow \
         --tls-ca=/pki/ca.crt --tls-cert=/pki/admin.crt --tls-key=/pki/admin.key",
        pods.div_ceil(PODS_PER_NODE)
    );
    let mut script = front_end::with_browser("bench")?;
    script.arg(pods.to_string()).env("BALSA_PAGE", page_link::link(layout)?).env("KUBECONFIG", layout.kubeconfig());
    // A real node could not route to the hollow ones, and would not be Ready.
    run::output(&mut engine::docker(&["rm", "--force", &layout.container("node1")]))?;
    run::output(hollow.args(flags.split(' ')))?;
    let measured = run::inherit(&mut script);
    run::output(&mut engine::docker(&["rm", "--force", &name]))?;
    Ok(measured?)
}

pub fn measure(balsa: &Path, pods: u32) -> Result<()> {
    program::choose(balsa)?;
    let (cluster, state) = ("balsa-bench-page".to_owned(), select::repository()?.join(".balsa/bench-page"));
    let settings = Settings { cluster: Some(cluster), state: Some(state), nodes: Some(1), ..Settings::default() };
    program::up(&settings)?;
    let layout = Flags::from(settings).find()?;
    let measured = with_hollow_nodes(&layout, pods);
    program::discard(&layout).and(measured)
}
