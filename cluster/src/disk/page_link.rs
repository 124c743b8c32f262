//! The link to a cluster's web page, and the token in it.

use std::fs;
use std::path::PathBuf;

use anyhow::{Context as _, Result, bail};
use balsa_process::pki::write_private;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;

use crate::definition::layout::Layout;
use crate::support::shell::{COMPOSE, command};

pub fn token_file(layout: &Layout) -> PathBuf {
    layout.state.join("pki/page/token")
}

/// A cluster keeps its token, so that an open page survives `up`.
pub fn make_token(layout: &Layout) -> Result<()> {
    let file = token_file(layout);
    if fs::metadata(&file).is_ok_and(|file| file.len() > 0) {
        return Ok(());
    }
    Ok(write_private(&file, &URL_SAFE_NO_PAD.encode(rand::random::<[u8; 24]>()))?)
}

/// The page's port, or why there is no page.
pub fn port(layout: &Layout) -> Result<u16> {
    let up = layout.hint("up");
    match layout.served_page_port() {
        Some(port) => Ok(port),
        None if layout.machine.as_ref().is_some_and(|own| !own.is_founder()) => {
            bail!("the page is on the machine that has created the cluster")
        }
        None if layout.no_observer => bail!("the page needs the observer: `{up} --no-observer=false` starts it"),
        None if layout.no_page => bail!("the page is turned off: `{up} --no-page=false` starts it"),
        None => bail!("the cluster was started without a page: `{up}` adds it"),
    }
}

/// The link for a user who runs this program as `program`. Browsers do not send a fragment, so the token is in no request line.
pub fn link_for(layout: &Layout, program: &str) -> Result<String> {
    let (port, file) = (port(layout)?, token_file(layout));
    let token = fs::read_to_string(&file).with_context(|| format!("{}: `{}` creates it", file.display(), layout.hint("up")))?;
    let via = match program {
        "cargo balsa" => "&via=cargo",
        COMPOSE => "&via=compose",
        _ => "",
    };
    Ok(format!("http://localhost:{port}/#token={}{via}", token.trim()))
}

pub fn link(layout: &Layout) -> Result<String> {
    link_for(layout, command())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_token_is_kept_and_a_missing_page_has_a_cause() {
        let folder = tempfile::tempdir().expect("a folder");
        let layout = Layout { state: folder.path().into(), page_port: Some(81), ..Layout::default() };
        fs::create_dir_all(folder.path().join("pki/page")).expect("created");
        let links = [(); 2].map(|()| make_token(&layout).and_then(|()| link_for(&layout, COMPOSE)).expect("a link"));
        assert_eq!(links[0], links[1]);
        let token = links[0].strip_prefix("http://localhost:81/#token=").and_then(|rest| rest.strip_suffix("&via=compose"));
        assert_eq!(token.map(str::len), Some(32));
        let cause = |layout| link(&layout).expect_err("no page").to_string();
        assert!(cause(Layout { no_page: true, ..layout.clone() }).contains("--no-page=false"));
        assert!(cause(Layout { no_observer: true, ..layout }).contains("--no-observer=false"));
    }
}
