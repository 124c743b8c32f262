# Of several tolerations that match a taint, the first says how long the pod stays.
- node: "{{namespace}}-a"
- create:
    kind: Pod
    metadata: {name: stays}
    spec:
      nodeName: "{{namespace}}-a"
      tolerations: [{operator: Exists}, {key: drain, operator: Exists, effect: NoExecute, tolerationSeconds: 1}]
- create:
    kind: Pod
    metadata: {name: goes}
    spec:
      nodeName: "{{namespace}}-a"
      tolerations: [{key: drain, operator: Exists, effect: NoExecute, tolerationSeconds: 5}, {operator: Exists}]
- {patch: "node/{{namespace}}-a", with: {spec: {taints: [{key: drain, effect: NoExecute}]}}}
- {wait: pod/goes, until: metadata.deletionTimestamp}
- {show: pods, fields: "[].[metadata.name, metadata.deletionTimestamp]"}
--- # Recorded
kubernetes: v1.37.2
digest: b12e30cfa01d
outcomes:
  2 create Pod: '201'
  3 create Pod: '201'
  4 patch node/{{namespace}}-a: '200'
  5 wait pod/goes: reached
  6 show pods:
  - - goes
    - TIME
  - - stays
    - null
