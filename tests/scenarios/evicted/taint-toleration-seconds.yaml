# A pod is deleted when its tolerationSeconds are over, unless the taint is removed before.
- node: "{{namespace}}-a"
- create:
    kind: Pod
    metadata: {name: short}
    spec: {nodeName: "{{namespace}}-a", tolerations: [{key: drain, operator: Exists, effect: NoExecute, tolerationSeconds: 5}]}
- create:
    kind: Pod
    metadata: {name: long}
    spec: {nodeName: "{{namespace}}-a", tolerations: [{key: drain, operator: Exists, effect: NoExecute, tolerationSeconds: 600}]}
- {patch: "node/{{namespace}}-a", with: {spec: {taints: [{key: drain, effect: NoExecute}]}}}
- {wait: pod/short, until: metadata.deletionTimestamp}
- {patch: "node/{{namespace}}-a", with: {spec: {taints: null}}}
- {wait: events, until: "[?involvedObject.name == 'long' && reason == 'TaintManagerEviction']"}
- {show: pods, fields: "[].[metadata.name, metadata.deletionTimestamp]"}
- {events: pod/long, reasons: [TaintManagerEviction]}
--- # Recorded
kubernetes: v1.37.2
digest: c1b364252c3e
outcomes:
  2 create Pod: '201'
  3 create Pod: '201'
  4 patch node/{{namespace}}-a: '200'
  5 wait pod/short: reached
  6 patch node/{{namespace}}-a: '200'
  7 wait events: reached
  8 show pods:
  - - long
    - null
  - - short
    - TIME
  9 events pod/long:
  - 'Normal TaintManagerEviction: Cancelling deletion of Pod taint-toleration-seconds/long'
