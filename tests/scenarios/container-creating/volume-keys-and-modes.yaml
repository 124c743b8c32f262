# Keys of ConfigMaps and Secrets become read-only files behind the link ..data, with the paths and modes that the volume asks for.
- create: {kind: ConfigMap, data: {a: one, .hidden: two, empty: ""}, binaryData: {bytes: AP8=}}
- create: {kind: Secret, stringData: {user: ann, key: private, unused: x}}
- create:
    kind: Pod
    spec:
      restartPolicy: Never
      volumes:
      - {name: all, configMap: {name: x}}
      - {name: some, secret: {secretName: x, defaultMode: 256, items: [{key: user, path: deep/er/user}, {key: key, path: key, mode: 493}]}}
      - {name: optional-key, configMap: {name: x, optional: true, items: [{key: absent, path: absent}, {key: a, path: a}]}}
      - {name: optional-source, secret: {secretName: absent, optional: true}}
      containers:
      - run: |
          exec 2>&1
          for volume in /all /some /key /source; do echo "$volume:" $(ls -A $volume | grep -v '^\.\.2'); done
          stat -L -c '%n %a %u:%g %s' /all/a /all/empty /all/bytes /some/key /some/deep/er/user
          stat -L -c '%n %a' /all /some/deep
          readlink /all/a; readlink /some/deep
          od -An -tu1 /all/bytes
          touch /all/new /some/key || true
        volumeMounts:
        - {name: all, mountPath: /all, readOnly: false}
        - {name: some, mountPath: /some}
        - {name: optional-key, mountPath: /key}
        - {name: optional-source, mountPath: /source}
- {wait: pod/p, until: Succeeded}
- logs: pod/p
--- # Recorded
kubernetes: v1.37.2
digest: 314cdbe676db
outcomes:
  1 create ConfigMap: '201'
  2 create Secret: '201'
  3 create Pod: '201'
  4 wait pod/p: reached
  5 logs pod/p:
  - '/all: ..data .hidden a bytes empty'
  - '/some: ..data deep key'
  - '/key: ..data a'
  - '/source: ..data'
  - /all/a 644 0:0 3
  - /all/empty 644 0:0 0
  - /all/bytes 644 0:0 2
  - /some/key 755 0:0 7
  - /some/deep/er/user 400 0:0 3
  - /all 777
  - /some/deep 755
  - ..data/a
  - ..data/deep
  - '   0 255'
  - 'touch: /all/new: Read-only file system'
  - 'touch: /some/key: Read-only file system'
