# An emptyDir hides the image's files and outlives a container; one in memory is sticky, sized, and may replace /dev/shm.
- create:
    kind: Pod
    spec:
      restartPolicy: Never
      volumes:
      - {name: disk, emptyDir: {}}
      - {name: memory, emptyDir: {medium: Memory, sizeLimit: 8Mi}}
      - {name: shm, emptyDir: {medium: Memory, sizeLimit: 100Mi}}
      initContainers:
      - run: |
          touch /www/from-init
          printf '#!/bin/sh\necho runs from memory\n' >/tmp/script
          chmod +x /tmp/script
        volumeMounts: [{name: disk, mountPath: /www}, {name: memory, mountPath: /tmp}]
      containers:
      - run: |
          ls /www
          /tmp/script
          stat -c '%n %a %u:%g' /www /tmp /dev/shm
          for path in /tmp /dev/shm; do df -Pk $path | awk 'NR == 2 {print $6, $2}'; done
        volumeMounts: [{name: disk, mountPath: /www}, {name: memory, mountPath: /tmp}, {name: shm, mountPath: /dev/shm}]
- {wait: pod/p, until: Succeeded}
- logs: pod/p
--- # Recorded
kubernetes: v1.37.2
digest: bddc70c7f6f2
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 logs pod/p:
  - from-init
  - runs from memory
  - /www 777 0:0
  - /tmp 1777 0:0
  - /dev/shm 1777 0:0
  - /tmp 8192
  - /dev/shm 102400
