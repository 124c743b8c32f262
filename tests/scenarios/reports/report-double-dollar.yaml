# Two dollar signs in args or in an env value arrive as one, even where no reference follows.
# Report: https://github.com/kubernetes/kubernetes/issues/101137
- create: {kind: Secret, stringData: {word: "se$$cret"}}
- create:
    kind: Pod
    spec:
      restartPolicy: Never
      containers:
      - env:
        - {name: PLAIN, value: "pa$$word"}
        - {name: FOUR, value: "$$$$"}
        - {name: STORED, valueFrom: {secretKeyRef: {name: x, key: word}}}
        command: [sh, -c, 'printf "%s\n" "$PLAIN" "$FOUR" "$STORED" "$@"', sh]
        args: ["$$", "a$$$b", "end$", "$(PLAIN)", "$$(PLAIN)", "$(STORED)", "$(UNSET)"]
- {wait: pod/p, until: Succeeded, seconds: 120}
- logs: pod/p
--- # Recorded
kubernetes: v1.37.2
digest: e9ec6a064c86
outcomes:
  1 create Secret: '201'
  2 create Pod: '201'
  3 wait pod/p: reached
  4 logs pod/p:
  - pa$word
  - $$
  - se$$cret
  - $
  - a$$b
  - end$
  - pa$word
  - $(PLAIN)
  - se$$cret
  - $(UNSET)
