# A pod that is older than a quota on compute may get a label, but no deadline without requests.
- create: {kind: Pod, spec: {schedulerName: none}}
- create: {kind: ResourceQuota, spec: {hard: {requests.cpu: "1"}}}
- {wait: resourcequota/x, until: status.used}
- sleep: 1
- {patch: pod/p, with: {metadata: {labels: {a: b}}}}
- {patch: pod/p, with: {spec: {activeDeadlineSeconds: 600}}}
--- # Recorded
kubernetes: v1.37.2
digest: fcae52f5df70
outcomes:
  1 create Pod: '201'
  2 create ResourceQuota: '201'
  3 wait resourcequota/x: reached
  5 patch pod/p: '200'
  6 patch pod/p: '403 pods "p" is forbidden: failed quota: x: must specify requests.cpu for: c'
