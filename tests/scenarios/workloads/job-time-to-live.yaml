# A finished Job is deleted with its pod when ttlSecondsAfterFinished is over.
- create: {kind: Job, spec: {ttlSecondsAfterFinished: 3600, template: {spec: {schedulerName: none}}}}
- {wait: pods, until: "length(@) == `1`"}
- {patch: pods, subresource: status, with: {status: {phase: Succeeded}}}
- {wait: job/x, until: Complete}
- {show: job/x, fields: metadata.deletionTimestamp}
- {patch: job/x, with: {spec: {ttlSecondsAfterFinished: 1}}}
- {wait: job/x, until: Gone}
- show: pods
--- # Recorded
kubernetes: v1.37.2
digest: dc26d29c7115
outcomes:
  1 create Job: '201'
  2 wait pods: reached
  3 patch pods: '200'
  4 wait job/x: reached
  5 show job/x: null
  6 patch job/x: '200'
  7 wait job/x: reached
  8 show pods: []
