# A log can be cut by lines and by bytes, a last line needs no newline, and timestamps count towards the bytes.
- create:
    kind: Pod
    spec:
      restartPolicy: Never
      containers: [{run: printf 'one\ntwo\n\nfour\nunfinished'}]
- {wait: pod/p, until: Succeeded}
- logs: pod/p
- {logs: pod/p, with: {tailLines: 3}}
- {logs: pod/p, with: {tailLines: 0}}
- {logs: pod/p, with: {limitBytes: 6}}
- {logs: pod/p, with: {tailLines: 2, limitBytes: 7}}
- {logs: pod/p, with: {timestamps: true, limitBytes: 33}}
- {logs: pod/p, with: {sinceTime: "2100-01-01T00:00:00Z"}}
- {logs: pod/p, with: {follow: true, tailLines: 2}}
- {logs: pod/p, with: {previous: true}}
--- # Recorded
kubernetes: v1.37.2
digest: 983515c5b0d4
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 logs pod/p:
  - one
  - two
  - ''
  - four
  - unfinished
  4 logs pod/p:
  - ''
  - four
  - unfinished
  5 logs pod/p: []
  6 logs pod/p:
  - one
  - tw
  7 logs pod/p:
  - four
  - un
  8 logs pod/p:
  - TIME on
  9 logs pod/p: []
  10 logs pod/p:
  - four
  - unfinished
  11 logs pod/p: 400 previous terminated container "c" in pod "p" not found
