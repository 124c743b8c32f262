# A Job that another controller manages gets no status, and one with no completions is complete even while suspended.
- create: {kind: Job, metadata: {name: foreign}, spec: {managedBy: example.com/queue}}
- create: {kind: Job, spec: {completions: 0, suspend: true}}
- {wait: job/x, until: Complete}
- show: job/x
- show: job/foreign
- show: pods
--- # Recorded
kubernetes: v1.37.2
digest: cef74ddfffb9
outcomes:
  1 create Job: '201'
  2 create Job: '201'
  3 wait job/x: reached
  4 show job/x:
    completionTime: TIME
    conditions:
    - 'Complete=True CompletionsReached: Reached expected number of succeeded pods'
    - 'SuccessCriteriaMet=True CompletionsReached: Reached expected number of succeeded pods'
    ready: 0
    terminating: 0
    uncountedTerminatedPods: {}
  5 show job/foreign: {}
  6 show pods: []
