# Variables show the pod's fields and its resources, rounded up to the divisor; a request of zero stays zero.
- create:
    kind: Pod
    metadata: {labels: {app: shop}}
    spec:
      restartPolicy: Never
      containers:
      - run: |
          env | grep ^T_ | sort
          [ "$ADDRESS" = "$(hostname -i)" ] && echo the address is that of the host name
          [ "$NODE" = "{{node}}" ] && echo the node is right
          pwd
        workingDir: /made/on/demand
        resources: {requests: {cpu: "0", memory: 20Mi}, limits: {cpu: 1250m, memory: 100M}}
        env:
        - {name: ADDRESS, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
        - {name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
        - {name: T_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        - {name: T_ACCOUNT, valueFrom: {fieldRef: {fieldPath: spec.serviceAccountName}}}
        - {name: T_LABEL, valueFrom: {fieldRef: {fieldPath: "metadata.labels['app']"}}}
        - {name: T_NO_LABEL, valueFrom: {fieldRef: {fieldPath: "metadata.labels['absent']"}}}
        - {name: T_CORES, valueFrom: {resourceFieldRef: {resource: limits.cpu}}}
        - {name: T_MILLICORES, valueFrom: {resourceFieldRef: {resource: limits.cpu, divisor: 1m}}}
        - {name: T_CPU_REQUEST, valueFrom: {resourceFieldRef: {resource: requests.cpu, divisor: 1m}}}
        - {name: T_MEBIBYTES, valueFrom: {resourceFieldRef: {resource: limits.memory, divisor: 1Mi}}}
        - {name: T_STORAGE_REQUEST, valueFrom: {resourceFieldRef: {resource: requests.ephemeral-storage}}}
        - {name: T_HUGE_PAGES, valueFrom: {resourceFieldRef: {resource: limits.hugepages-2Mi}}}
- {wait: pod/p, until: Succeeded}
- logs: pod/p
--- # Recorded
kubernetes: v1.37.2
digest: 729f2f30714b
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 logs pod/p:
  - T_ACCOUNT=default
  - T_CORES=2
  - T_CPU_REQUEST=0
  - T_HUGE_PAGES=0
  - T_LABEL=shop
  - T_MEBIBYTES=96
  - T_MILLICORES=1250
  - T_NAME=p
  - T_NO_LABEL=
  - T_STORAGE_REQUEST=0
  - the address is that of the host name
  - the node is right
  - /made/on/demand
