# A refresh does not rewrite an unchanged volume whose item has the path "./name".
- create:
    kind: Pod
    spec:
      restartPolicy: Never
      volumes:
      - {name: v, downwardAPI: {items: [{path: ./name, fieldRef: {fieldPath: metadata.name}}]}}
      - {name: clock, downwardAPI: {items: [{path: step, fieldRef: {fieldPath: "metadata.annotations['step']"}}]}}
      containers:
      - run: |
          first=$(readlink /v/..data)
          httpd -p 8080 -h /www
          until [ -s /clock/step ]; do sleep 1; done
          [ "$first" = "$(readlink /v/..data)" ] && echo same version || echo rewritten
          cat /v/name
        readinessProbe: {httpGet: {port: 8080}, periodSeconds: 2, timeoutSeconds: 10}
        volumeMounts: [{name: v, mountPath: /v}, {name: clock, mountPath: /clock}]
- {wait: pod/p, until: Ready}
- {patch: pod/p, with: {metadata: {annotations: {step: next}}}}
- {wait: pod/p, until: Succeeded, seconds: 180}
- logs: pod/p
--- # Recorded
kubernetes: v1.37.2
digest: 439f0f4856ad
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 patch pod/p: '200'
  4 wait pod/p: reached
  5 logs pod/p:
  - same version
  - p
