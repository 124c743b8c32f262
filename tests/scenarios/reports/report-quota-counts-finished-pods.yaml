# A finished pod no longer counts against the quota "pods", but still against "count/pods".
# Report: https://github.com/kubernetes/kubernetes/issues/117663
- create: {kind: ResourceQuota, spec: {hard: {pods: "5", count/pods: "1"}}}
- {wait: resourcequota/x, until: status.used}
- sleep: 2
- create: {kind: Pod, spec: {restartPolicy: Never, containers: [{run: "true"}]}}
- {wait: pod/p, until: Succeeded, seconds: 120}
- {wait: resourcequota/x, until: "status.used.pods == '0'"}
- show: resourcequota/x
- {create: {kind: Pod, metadata: {name: q}, spec: {containers: [{}]}}, dryRun: true}
- delete: pod/p
- {wait: pod/p, until: Gone}
- {wait: resourcequota/x, until: "status.used.\"count/pods\" == '0'", seconds: 360}
- sleep: 2
- {create: {kind: Pod, metadata: {name: q}, spec: {containers: [{}]}}, dryRun: true}
--- # Recorded
kubernetes: v1.37.2
digest: 2f0cef9b8073
outcomes:
  1 create ResourceQuota: '201'
  2 wait resourcequota/x: reached
  4 create Pod: '201'
  5 wait pod/p: reached
  6 wait resourcequota/x: reached
  7 show resourcequota/x:
    hard:
      count/pods: '1'
      pods: '5'
    used:
      count/pods: '1'
      pods: '0'
  8 create Pod: '403 pods "q" is forbidden: exceeded quota: x, requested: count/pods=1, used: count/pods=1, limited: count/pods=1'
  9 delete pod/p: '200'
  10 wait pod/p: reached
  11 wait resourcequota/x: reached
  13 create Pod: '201'
