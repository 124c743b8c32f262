# A subPath may be one key, come from variables or lie in a memory volume; one that is no key becomes an empty directory.
- create: {kind: ConfigMap, data: {page: from the ConfigMap}}
- create:
    kind: Pod
    spec:
      restartPolicy: Never
      volumes:
      - {name: config, configMap: {name: x}}
      - {name: disk, emptyDir: {}}
      - {name: memory, emptyDir: {medium: Memory}}
      containers:
      - run: |
          grep '' /www/*
          stat -c '%n %F' /typo
          touch /logs/line /cache/entry
          find /disk /memory | sort
          stat -c '%n %a' /disk/logs /logs /cache
        env: [{name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}]
        volumeMounts:
        - {name: config, mountPath: /www/other.html, subPath: page}
        - {name: config, mountPath: /typo, subPath: pgae}
        - {name: disk, mountPath: /disk}
        - {name: disk, mountPath: /logs, subPathExpr: logs/$(POD)}
        - {name: memory, mountPath: /memory}
        - {name: memory, mountPath: /cache, subPath: cache}
- {wait: pod/p, until: Succeeded}
- logs: pod/p
--- # Recorded
kubernetes: v1.37.2
digest: ac52e74ede87
outcomes:
  1 create ConfigMap: '201'
  2 create Pod: '201'
  3 wait pod/p: reached
  4 logs pod/p:
  - '/www/index.html:Balsa: this page comes from a pod.'
  - /www/other.html:from the ConfigMap
  - /typo directory
  - /disk
  - /disk/logs
  - /disk/logs/p
  - /disk/logs/p/line
  - /memory
  - /memory/cache
  - /memory/cache/entry
  - /disk/logs 777
  - /logs 777
  - /cache 1777
