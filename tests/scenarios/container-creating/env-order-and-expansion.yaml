# Later sources of variables win, and $(NAME) expands once: earlier variables in values, all of them in arguments.
- create: {kind: ConfigMap, data: {T_A: map, T_B: map, T_C: map, T_RAW: $(T_A), T_dotted.name-1: kept}, binaryData: {T_BINARY: AP8=}}
- create: {kind: Secret, stringData: {B: secret, C: secret}}
- create:
    kind: Pod
    spec:
      restartPolicy: Never
      containers:
      - command: [sh, -c, 'tr "\0" "\n" </proc/1/environ | grep ^T_ | sort; printf "<%s>\n" "$@"; true', sh]
        args: [$(T_LATER), $(T_RAW), $$(T_A), $$$(T_A), $(PATH), $(HOSTNAME), $T_A, $(T_A, ""]
        envFrom:
        - configMapRef: {name: x}
        - {secretRef: {name: x}, prefix: T_}
        - secretRef: {name: absent, optional: true}
        env:
        - {name: T_C, value: "$(T_C), then env"}
        - {name: T_EARLY, value: $(T_A) $(T_LATER)}
        - {name: T_LATER, value: first}
        - {name: T_LATER, value: second}
        - {name: T_EMPTY}
        - {name: T_A, valueFrom: {configMapKeyRef: {name: x, key: absent, optional: true}}}
- {wait: pod/p, until: Succeeded}
- logs: pod/p
--- # Recorded
kubernetes: v1.37.2
digest: f4e6e6727e74
outcomes:
  1 create ConfigMap: '201'
  2 create Secret: '201'
  3 create Pod:
    answer: '201'
    warnings:
    - 'spec.containers[0].env[3]: hides previous definition of "T_LATER", which may be dropped when using apply'
  4 wait pod/p: reached
  5 logs pod/p:
  - T_A=map
  - T_B=secret
  - T_C=secret, then env
  - T_EARLY=map $(T_LATER)
  - T_EMPTY=
  - T_LATER=second
  - T_RAW=$(T_A)
  - T_dotted.name-1=kept
  - <second>
  - <$(T_A)>
  - <$(T_A)>
  - <$map>
  - <$(PATH)>
  - <$(HOSTNAME)>
  - <$T_A>
  - <$(T_A>
  - <>
