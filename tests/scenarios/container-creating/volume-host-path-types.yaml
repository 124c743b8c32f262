# A host path is created where its type allows it, and holds the pod back where it is missing or of another type.
- create:
    kind: Pod
    spec:
      restartPolicy: Never
      volumes:
      - {name: folder, hostPath: {path: "/tmp/{{namespace}}/new/folder", type: DirectoryOrCreate}}
      - {name: file, hostPath: {path: "/tmp/{{namespace}}/file", type: FileOrCreate}}
      - {name: untyped, hostPath: {path: "/tmp/{{namespace}}/untyped"}}
      - {name: device, hostPath: {path: /dev/null, type: CharDevice}}
      containers:
      - run: stat -c '%n %F %a' /folder /file /untyped /device; touch /folder/new 2>&1 || true
        volumeMounts:
        - {name: folder, mountPath: /folder, readOnly: true}
        - {name: file, mountPath: /file}
        - {name: untyped, mountPath: /untyped}
        - {name: device, mountPath: /device}
- create:
    kind: Pod
    metadata: {name: refused}
    spec:
      volumes:
      - {name: missing, hostPath: {path: "/tmp/{{namespace}}/absent", type: Directory}}
      - {name: other, hostPath: {path: /dev/null, type: File}}
      containers: [{volumeMounts: [{name: missing, mountPath: /missing}, {name: other, mountPath: /other}]}]
- {wait: pod/p, until: Succeeded}
- logs: pod/p
- {wait: events, until: "[?contains(message, 'not a directory')] && [?contains(message, 'not a file')]"}
- {events: pod/refused, reasons: [FailedMount]}
--- # Recorded
kubernetes: v1.37.2
digest: baaa917d9e05
outcomes:
  1 create Pod: '201'
  2 create Pod: '201'
  3 wait pod/p: reached
  4 logs pod/p:
  - /folder directory 755
  - /file regular empty file 644
  - /untyped directory 755
  - /device character special file 666
  - 'touch: /folder/new: Read-only file system'
  5 wait events: reached
  6 events pod/refused:
  - 'Warning FailedMount: MountVolume.SetUp failed for volume "missing" : hostPath type check failed, /tmp/volume-host-path-types/absent is not a directory, unable to determine its type: path "/tmp/volume-host-path-types/absent" does not exist'
  - 'Warning FailedMount: MountVolume.SetUp failed for volume "other" : hostPath type check failed: /dev/null is not a file, it''s a CharDevice'
