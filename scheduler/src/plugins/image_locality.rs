//! Prefers nodes that have the pod's images already, the more of them the larger they are.

use crate::framework::{MAX_SCORE, Plugin, PreScore, Score};
use crate::model::{NodeInfo, PodInfo, Sizes, Snapshot};

pub(super) struct ImageLocality;

const MB: i64 = 1024 * 1024;
/// Less than this is not worth a preference.
const SMALL: i64 = 23 * MB;
/// More than this, per container, counts as this.
const LARGE: i64 = 1000 * MB;

impl Plugin for ImageLocality {
    fn name(&self) -> &'static str {
        "ImageLocality"
    }
}

struct Wanted<'s> {
    /// Each image and the share of nodes that have it: one that few nodes have counts little, so that they are not all
    /// filled up because of it.
    images: Vec<(&'s Sizes, f64)>,
    containers: i64,
}

impl PreScore for ImageLocality {
    fn pre_score<'s>(
        &'s self,
        pod: &'s PodInfo,
        snapshot: &'s Snapshot,
        _: &[&'s NodeInfo],
    ) -> Option<Box<dyn Score + 's>> {
        let nodes = snapshot.len().max(1) as f64;
        let there = |image: &String| snapshot.images.on(image).map(|sizes| (sizes, sizes.len() as f64 / nodes));
        let images: Vec<_> = pod.wants.images.iter().filter_map(there).collect();
        if images.is_empty() {
            return None;
        }
        let containers = i64::try_from(pod.wants.containers).unwrap_or(1).max(1);
        Some(Box::new(Wanted { images, containers }))
    }
}

impl Score for Wanted<'_> {
    fn score(&self, node: &NodeInfo) -> i64 {
        let size = |(sizes, share): &(&Sizes, f64)| Some((*sizes.get(&node.slot)? as f64 * share) as i64);
        let sum = self.images.iter().filter_map(size).fold(0, i64::saturating_add);
        let top = LARGE * self.containers;
        MAX_SCORE * (sum.clamp(SMALL, top) - SMALL) / (top - SMALL)
    }
}
