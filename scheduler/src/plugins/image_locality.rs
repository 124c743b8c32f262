//! Prefers nodes that have the pod's images already, the more of them the larger they are.

use crate::framework::{MAX_SCORE, Plugin, PreScore, Score};
use crate::model::{NodeInfo, PodInfo, Sizes, Snapshot};

pub(super) struct ImageLocality;

const MB: i64 = 1024 * 1024;
/// Less than this is not worth a preference.
const SMALL: i64 = 23 * MB;
/// More than this, per image, counts as this.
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
    /// How many images the pod has, also those that no node has.
    count: i64,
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
        let count = i64::try_from(pod.wants.images.len()).unwrap_or(1);
        Some(Box::new(Wanted { images, count }))
    }
}

impl Score for Wanted<'_> {
    fn score(&self, node: &NodeInfo) -> i64 {
        let size = |(sizes, share): &(&Sizes, f64)| Some((*sizes.get(&node.slot)? as f64 * share) as i64);
        let sum = self.images.iter().filter_map(size).fold(0, i64::saturating_add);
        let top = LARGE * self.count;
        MAX_SCORE * (sum.clamp(SMALL, top) - SMALL) / (top - SMALL)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::testing::{node, pod, snapshot};

    #[test]
    fn the_image_of_a_volume_weighs_as_much_as_that_of_a_container() {
        let cluster = snapshot(&[node("a", json!({"status": {"images": [{"names": ["big:1"], "sizeBytes": LARGE}]}}))], &[]);
        let spec = json!({"containers": [{"name": "c", "image": "small:1"}], "volumes": [{"name": "v", "image": {"reference": "big:1"}}]});
        let mounting = pod("p", json!({"spec": spec}));
        let scorer = ImageLocality.pre_score(&mounting, &cluster, &[]).unwrap();
        assert_eq!(scorer.score(cluster.node("a").unwrap()), 49);
    }
}
