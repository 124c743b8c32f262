//! Telling the user what a snapshot does not hold.

use balsa_cluster::docker::engine::Engine;
use balsa_terminal::{line, say, warning};

use crate::manifest::Manifest;
use crate::objects::{Survey, some_of};

/// `None` stands for objects that could not be read, as on etcd.
pub fn print_omissions(survey: Option<&Survey>) {
    let paths = if survey.is_some_and(|survey| survey.has_node_files) { "the nodes' mounts" } else { "host paths" };
    say!("Not in a snapshot: images, {paths}, CSI volumes, and containers' own files, logs and memory.");
    let Some(survey) = survey else {
        say!(
            "The stores' data is copied as it is: pods and images are not checked, and watchers need a restart after a restore."
        );
        return;
    };
    if !survey.without_data.is_empty() {
        warning!("these claims had lost their data before the save: {}.", some_of(&survey.without_data));
    }
    if !survey.outside.is_empty() {
        say!("Used by this cluster and not saved: {}.", some_of(&survey.outside));
    }
    if !survey.not_restarted.is_empty() {
        say!("Pods with restartPolicy Never, which are Failed after a restore: {}.", some_of(&survey.not_restarted));
    }
}

/// Names the images that this engine does not have as they were at the save.
pub fn print_images(engine: &Engine, manifest: &Manifest) {
    for (name, saved) in &manifest.images {
        let shown = line(name);
        match engine.image_id(name) {
            Some(present) if present == *saved => {}
            Some(_) => say!("The image {shown} has changed since the save, when it was {}.", line(saved)),
            None => say!("The image {shown} is gone from this engine: build or load it, unless it can be pulled."),
        }
    }
}
