# fsGroup owns emptyDirs, new subPaths and projected files, and may read those whatever their mode.
- create: {kind: Secret, stringData: {key: private}}
- create:
    kind: Pod
    spec:
      restartPolicy: Never
      securityContext: {fsGroup: 2000}
      volumes:
      - {name: scratch, emptyDir: {}}
      - {name: secret, secret: {secretName: x, defaultMode: 256}}
      containers:
      - run: |
          touch /scratch/new
          stat -c '%n %u:%g' /scratch/new
          stat -L -c '%n %a %u:%g' /scratch /part /secret/key /var/run/secrets/kubernetes.io/serviceaccount/token
          cat /secret/key
        securityContext: {runAsUser: 1000, runAsGroup: 3000}
        volumeMounts:
        - {name: scratch, mountPath: /scratch}
        - {name: scratch, mountPath: /part, subPath: part}
        - {name: secret, mountPath: /secret}
- {wait: pod/p, until: Succeeded}
- logs: pod/p
--- # Recorded
kubernetes: v1.37.2
digest: c922c986e418
outcomes:
  1 create Secret: '201'
  2 create Pod: '201'
  3 wait pod/p: reached
  4 logs pod/p:
  - /scratch/new 1000:2000
  - /scratch 2777 0:2000
  - /part 2777 0:2000
  - /secret/key 440 0:2000
  - /var/run/secrets/kubernetes.io/serviceaccount/token 640 1000:2000
  - private
