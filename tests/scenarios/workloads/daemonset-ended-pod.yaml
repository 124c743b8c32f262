# A DaemonSet replaces a pod that has failed or succeeded, and says so.
- create: {kind: DaemonSet, spec: {template: {spec: {schedulerName: none}}}}
- {wait: pods, until: "length(@) == `1`"}
- {patch: pods, with: {metadata: {labels: {marked: "yes"}}}}
- {patch: pods, subresource: status, with: {status: {phase: Failed}}}
- {wait: "pods?!marked", until: "length(@) == `1`"}
- {patch: pods, with: {metadata: {labels: {marked: "yes"}}}}
- {patch: pods, subresource: status, with: {status: {phase: Succeeded}}}
- {wait: "pods?!marked", until: "length(@) == `1`"}
- show: daemonset/x
- events: daemonset/x
--- # Recorded
kubernetes: v1.37.2
digest: 43fc5859b366
outcomes:
  1 create DaemonSet: '201'
  2 wait pods: reached
  3 patch pods: '200'
  4 patch pods: '200'
  5 wait pods?!marked: reached
  6 patch pods: '200'
  7 patch pods: '200'
  8 wait pods?!marked: reached
  9 show daemonset/x:
    currentNumberScheduled: 1
    desiredNumberScheduled: 1
    numberMisscheduled: 0
    numberReady: 0
    numberUnavailable: 1
    observedGeneration: 1
    updatedNumberScheduled: 1
  10 events daemonset/x:
  - 'Normal SucceededDaemonPod: Found succeeded daemon pod daemonset-ended-pod/x-XXXXX on node NODE, will try to delete it'
  - 'Normal SuccessfulCreate: Created pod: x-XXXXX'
  - 'Normal SuccessfulDelete: Deleted pod: x-XXXXX'
  - 'Warning FailedDaemonPod: Found failed daemon pod daemonset-ended-pod/x-XXXXX on node NODE, will try to kill it'
