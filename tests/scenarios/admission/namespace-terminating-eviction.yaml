# A terminating namespace refuses an eviction, but not a deletion.
- create: {kind: Pod, metadata: {finalizers: [example.com/hold]}, spec: {schedulerName: none}}
- delete: namespace/{{namespace}}
- {wait: pod/p, until: metadata.deletionTimestamp}
- evict: pod/p
- delete: pod/p
--- # Recorded
kubernetes: v1.37.2
digest: 41b32d8cf5a4
outcomes:
  1 create Pod: '201'
  2 delete namespace/{{namespace}}: '200'
  3 wait pod/p: reached
  4 evict pod/p: '403 pods "p" is forbidden: unable to create new content in namespace namespace-terminating-eviction because it is being terminated'
  5 delete pod/p: '200'
