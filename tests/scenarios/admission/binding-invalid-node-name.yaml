# A binding to a name that no node can have is refused.
- create: {kind: Pod, spec: {schedulerName: none}}
- create: {kind: Binding, metadata: {name: p}, target: {kind: Node, name: Node_1}}
  dryRun: true
--- # Recorded
kubernetes: v1.37.2
digest: a9d5427a545b
outcomes:
  1 create Pod: '201'
  2 create Binding: '500 target.name: Invalid value: "Node_1": a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, ''-'' or ''.'', and must start and end with an alphanumeric character (e.g. ''example.com'', regex used for validation is ''[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*'')'
