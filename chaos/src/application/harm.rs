//! What a deletion, a rollout or more replicas would do to a workload's data. Pure.
//!
//! A kill and a pause keep the pod, and its container restarts only after the old one has ended: they add no writer.

use serde_json::{Value, json};

use super::storage::Sharing;
use super::workloads::Workload;
use crate::experiment::{Advice, NotTried};
use crate::fault::Kind;
use crate::values::shell_word;

/// The flag that allows the deletion of a pod that shares its data with its replacement.
pub const CONSENT: &str = "--allow-two-writers";
/// Advice where no command is safe.
pub const GIVE_GRACE: &str = "stop its pods, and then set terminationGracePeriodSeconds above 0";

/// How a change of the pod template can be rolled out without a second writer.
#[derive(Debug, PartialEq, Eq)]
pub enum Rollout {
    AsItIs,
    /// With these fields of `spec`, which make a new pod wait for the old one.
    With(Value),
    Never,
}

impl Workload {
    /// The volumes with data that outlives a pod.
    pub fn kept_data(&self) -> Option<String> {
        self.storage.labels(&[Sharing::OneWriter, Sharing::ManyWriters])
    }

    /// The volumes that a second writer may damage.
    fn fragile_data(&self) -> Option<String> {
        if self.storage.is_exclusive {
            return None;
        }
        // Several replicas on a volume that is declared for several writers: that is the application's normal state.
        if self.replicas > Some(1) { self.storage.labels(&[Sharing::OneWriter]) } else { self.kept_data() }
    }

    /// The volumes that a deleted pod and its replacement can write to at the same time.
    fn shared_with_replacement(&self) -> Option<String> {
        // A ReplicaSet replaces a terminating pod at once, whatever the Deployment's strategy. A StatefulSet waits until the
        // pod is gone, and so does a DaemonSet without a surge. But without a grace period, a deleted pod leaves the API while its
        // containers still run.
        let overlaps = self.owner.kind == "deployment" || self.overlaps_in_rollout || self.has_no_grace;
        self.fragile_data().filter(|_| overlaps)
    }

    /// The deletion of one of its pods, if that needs consent.
    pub fn unsafe_deletion(&self) -> Option<NotTried> {
        let data = self.shared_with_replacement()?;
        let reason = format!("it can put two writers on {data}; {CONSENT} injects it");
        Some(NotTried { fault: Kind::Delete, workload: self.owner.to_string(), reason })
    }

    pub fn safe_rollout(&self) -> Rollout {
        let is_fragile = self.fragile_data().is_some();
        if is_fragile && self.has_no_grace {
            Rollout::Never
        // With an exclusive claim, a new pod beside the old one would wait for ever.
        } else if self.overlaps_in_rollout && (is_fragile || self.storage.is_exclusive) {
            Rollout::With(self.strategy_without_overlap())
        } else {
            Rollout::AsItIs
        }
    }

    fn strategy_without_overlap(&self) -> Value {
        if self.owner.kind == "daemonset" {
            json!({"updateStrategy": {"rollingUpdate": {"maxSurge": 0, "maxUnavailable": 1}}})
        } else {
            json!({"strategy": {"type": "Recreate", "rollingUpdate": null}})
        }
    }

    /// The command that merges these fields into its `spec`.
    pub fn patch(&self, namespace: &str, spec: &Value) -> String {
        self.kubectl(namespace, "patch", &format!("-p {}", shell_word(&json!({"spec": spec}).to_string())))
    }

    pub fn advice(&self, finding: String, remedy: impl Into<String>) -> Advice {
        Advice { workload: self.owner.to_string(), finding, remedy: remedy.into(), is_command: false }
    }

    pub fn advice_with_command(&self, finding: String, command: impl Into<String>) -> Advice {
        Advice { is_command: true, ..self.advice(finding, command) }
    }

    /// What its specification alone shows about its data. `is_deleted`: the experiment deletes one of its pods.
    pub fn risks(&self, namespace: &str, is_deleted: bool) -> Vec<Advice> {
        let mut risks = Vec::new();
        if let Some(data) = self.shared_with_replacement() {
            risks.extend(self.second_writers(namespace, &data));
        }
        if let Some(data) = self.storage.labels(&[Sharing::Temporary]).filter(|_| is_deleted) {
            let finding = format!("the data in {data} goes with a deleted pod");
            risks.push(self.advice(finding, "if that data must last, keep it in a PersistentVolumeClaim"));
        }
        risks
    }

    /// The ways in which `data` gets a second writer.
    fn second_writers(&self, namespace: &str, data: &str) -> Vec<Advice> {
        let is_deployment = self.owner.kind == "deployment";
        let stop_overlap = self.patch(namespace, &self.strategy_without_overlap());
        let shared = format!("a deleted or evicted pod and its replacement share {data}");
        let mut found = vec![if self.has_no_grace {
            self.advice(format!("{shared}: without a grace period, the new pod does not wait for the old one"), GIVE_GRACE)
        } else if is_deployment {
            let finding = format!("{shared}: the new pod starts while the old one is still stopping");
            self.advice(finding, "use a StatefulSet, or a claim with the access mode ReadWriteOncePod")
        } else {
            self.advice_with_command(format!("{shared}: with maxSurge, the new pod does not wait for the old one"), &stop_overlap)
        }];
        if !is_deployment {
            return found;
        }
        if self.overlaps_in_rollout {
            found.push(self.advice_with_command(format!("a rolling update runs an old and a new pod on {data}"), stop_overlap));
        }
        let most = self.autoscaler.as_ref().and_then(|autoscaler| u64::try_from(autoscaler.spec.max_replicas).ok());
        if let Some(most) = most.max(self.replicas).filter(|most| *most > 1)
            && let Some(data) = self.storage.labels(&[Sharing::OneWriter])
        {
            let source = if self.replicas == Some(most) { "it runs" } else { "its autoscaler can run" };
            let finding = format!("{source} {most} pods, and all of them mount {data} for writing");
            found.push(
                self.advice(finding, "unless the program is made for that, give each pod its own claim with a StatefulSet"),
            );
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use super::super::workloads::samples::{autoscaler, claim, pod, with_volume};
    use super::*;

    fn surge(most: Value) -> Value {
        json!({"updateStrategy": {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": most}}})
    }

    fn findings(workload: &Workload) -> Vec<String> {
        workload.risks("a", workload.unsafe_deletion().is_none()).into_iter().map(|risk| risk.finding).collect()
    }

    #[test]
    fn a_deletion_needs_consent_if_the_replacement_can_write_beside_the_old_pod() {
        let once = || claim("ReadWriteOnce");
        let host = || json!({"hostPath": {"path": "/srv"}});
        let reader = || json!([{"name": "a", "volumeMounts": [{"name": "data", "mountPath": "/d", "readOnly": true}]}]);
        let writer = json!([{"name": "i", "volumeMounts": [{"name": "data", "mountPath": "/d"}]}]);
        let device = json!([{"name": "a", "volumeDevices": [{"name": "data", "devicePath": "/dev/d"}]}]);
        let templates = json!([{"metadata": {"name": "data"}, "spec": {"accessModes": ["ReadWriteOnce"]}}]);
        let no_grace = || pod(json!({"terminationGracePeriodSeconds": 0}));
        let mut templates_without_grace = no_grace();
        templates_without_grace["volumeClaimTemplates"] = templates.clone();
        let cases = [
            (true, "deployment", once(), json!({})),
            (true, "deployment", once(), json!({"strategy": {"type": "Recreate"}})),
            (true, "deployment", once(), json!({"replicas": 3})),
            (true, "deployment", claim("missing"), json!({})),
            (true, "deployment", claim("ReadOnlyMany"), json!({})),
            (true, "deployment", claim("ReadWriteMany"), json!({})),
            (false, "deployment", claim("ReadWriteMany"), json!({"replicas": 2})),
            (false, "deployment", claim("ReadWriteOncePod"), json!({})),
            (false, "deployment", json!({"persistentVolumeClaim": {"claimName": "ReadWriteOnce", "readOnly": true}}), json!({})),
            (false, "deployment", once(), pod(json!({"containers": reader()}))),
            (true, "deployment", once(), pod(json!({"containers": reader(), "initContainers": writer}))),
            (true, "deployment", once(), pod(json!({"containers": device}))),
            (false, "deployment", once(), pod(json!({"containers": [{"name": "a"}]}))),
            (true, "deployment", host(), json!({})),
            (false, "deployment", json!({"hostPath": {"path": "/run/a.sock", "type": "Socket"}}), json!({})),
            (true, "deployment", json!({"nfs": {"server": "s", "path": "/"}}), json!({})),
            (true, "deployment", json!({"iscsi": {"iqn": "i", "lun": 0, "targetPortal": "t"}}), json!({})),
            (false, "deployment", json!({"csi": {"driver": "d", "readOnly": true}}), json!({})),
            (false, "deployment", json!({"configMap": {"name": "c"}}), json!({})),
            (false, "deployment", json!({"emptyDir": {}}), no_grace()),
            (false, "deployment", json!({"ephemeral": {}}), json!({})),
            (false, "statefulset", once(), json!({})),
            (true, "statefulset", once(), no_grace()),
            (false, "statefulset", json!({"emptyDir": {}}), json!({"volumeClaimTemplates": templates})),
            (true, "statefulset", json!({"emptyDir": {}}), templates_without_grace),
            (false, "daemonset", host(), json!({})),
            (false, "daemonset", host(), surge(json!(0))),
            (false, "daemonset", host(), surge(json!("0%"))),
            (true, "daemonset", host(), surge(json!("10%"))),
            (true, "daemonset", host(), no_grace()),
        ];
        for (needs_consent, kind, volume, patch) in cases {
            let case = format!("{kind} {volume} {patch}");
            let workload = with_volume(kind, volume, patch);
            assert_eq!(workload.unsafe_deletion().is_some(), needs_consent, "{case}");
            assert_eq!(
                findings(&workload).iter().any(|finding| finding.contains("its replacement share")),
                needs_consent,
                "{case}"
            );
        }
    }

    #[test]
    fn each_source_of_a_second_writer_is_a_finding() {
        let mut workload = with_volume("deployment", claim("ReadWriteOnce"), json!({"strategy": {"type": "Recreate"}}));
        assert_eq!(findings(&workload).len(), 1);
        workload.overlaps_in_rollout = true;
        workload.autoscaler = Some(autoscaler("Deployment", "db", 4));
        let more = [
            "a rolling update runs an old and a new pod on claim ReadWriteOnce",
            "its autoscaler can run 4 pods, and all of them mount claim ReadWriteOnce for writing",
        ];
        assert_eq!(findings(&workload)[1..], more);
    }

    #[test]
    fn temporary_data_gets_a_warning_if_a_pod_is_deleted() {
        let workload = with_volume("deployment", json!({"emptyDir": {}}), json!({}));
        assert_eq!(findings(&workload), ["the data in emptyDir data goes with a deleted pod"]);
        assert!(workload.risks("a", false).is_empty());
    }
}
