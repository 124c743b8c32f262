# Services with ports, without an address and without pods each get Endpoints and an EndpointSlice.
- create: {kind: StatefulSet, spec: {serviceName: bare}}
- {wait: statefulset/x, until: "status.availableReplicas == `1`"}
- create: {kind: Service, metadata: {name: web}, spec: {selector: {app: x}, ports: [{name: http, port: 80, targetPort: 8080}]}}
- create: {kind: Service, metadata: {name: bare}, spec: {selector: {app: x}, clusterIP: None}}
- create: {kind: Service, metadata: {name: empty}, spec: {selector: {app: nobody}, ports: [{port: 80}]}}
- {wait: endpoints, until: "length(@) == `3`"}
- {wait: endpointslices, until: "length(@) == `3`"}
- show: endpoints
  fields: "[].metadata.{name: name, labels: labels, annotations: annotations, finalizers: finalizers, owners: ownerReferences}"
- {show: endpoints, fields: "[].{name: metadata.name, subsets: subsets}"}
- show: endpointslices
  fields: "[].metadata.{name: name, labels: labels, annotations: annotations, finalizers: finalizers, owners: ownerReferences}"
- {show: endpointslices, fields: "[].{of: metadata.generateName, addressType: addressType, ports: ports, endpoints: endpoints}"}
--- # Recorded
kubernetes: v1.37.2
digest: e7f412168ab3
outcomes:
  1 create StatefulSet: '201'
  2 wait statefulset/x: reached
  3 create Service: '201'
  4 create Service: '201'
  5 create Service: '201'
  6 wait endpoints: reached
  7 wait endpointslices: reached
  8 show endpoints:
  - annotations:
      endpoints.kubernetes.io/last-change-trigger-time: TIME
    finalizers: null
    labels:
      endpoints.kubernetes.io/managed-by: endpoint-controller
      service.kubernetes.io/headless: ''
    name: bare
    owners: null
  - annotations:
      endpoints.kubernetes.io/last-change-trigger-time: TIME
    finalizers: null
    labels:
      endpoints.kubernetes.io/managed-by: endpoint-controller
    name: empty
    owners: null
  - annotations:
      endpoints.kubernetes.io/last-change-trigger-time: TIME
    finalizers: null
    labels:
      endpoints.kubernetes.io/managed-by: endpoint-controller
    name: web
    owners: null
  9 show endpoints:
  - name: bare
    subsets:
    - addresses:
      - hostname: x-0
        ip: ADDRESS
        nodeName: NODE
        targetRef:
          kind: Pod
          name: x-0
          namespace: service-endpoints
          uid: UID
  - name: empty
    subsets: null
  - name: web
    subsets:
    - addresses:
      - ip: ADDRESS
        nodeName: NODE
        targetRef:
          kind: Pod
          name: x-0
          namespace: service-endpoints
          uid: UID
      ports:
      - name: http
        port: 8080
        protocol: TCP
  10 show endpointslices:
  - annotations:
      endpoints.kubernetes.io/last-change-trigger-time: TIME
    finalizers: null
    labels:
      endpointslice.kubernetes.io/managed-by: endpointslice-controller.k8s.io
      kubernetes.io/service-name: bare
      service.kubernetes.io/headless: ''
    name: bare-XXXXX
    owners:
    - apiVersion: v1
      blockOwnerDeletion: true
      controller: true
      kind: Service
      name: bare
      uid: UID
  - annotations:
      endpoints.kubernetes.io/last-change-trigger-time: TIME
    finalizers: null
    labels:
      endpointslice.kubernetes.io/managed-by: endpointslice-controller.k8s.io
      kubernetes.io/service-name: empty
    name: empty-XXXXX
    owners:
    - apiVersion: v1
      blockOwnerDeletion: true
      controller: true
      kind: Service
      name: empty
      uid: UID
  - annotations:
      endpoints.kubernetes.io/last-change-trigger-time: TIME
    finalizers: null
    labels:
      endpointslice.kubernetes.io/managed-by: endpointslice-controller.k8s.io
      kubernetes.io/service-name: web
    name: web-XXXXX
    owners:
    - apiVersion: v1
      blockOwnerDeletion: true
      controller: true
      kind: Service
      name: web
      uid: UID
  11 show endpointslices:
  - addressType: IPv4
    endpoints:
    - addresses:
      - ADDRESS
      conditions:
        ready: true
        serving: true
        terminating: false
      hostname: x-0
      nodeName: NODE
      targetRef:
        kind: Pod
        name: x-0
        namespace: service-endpoints
        uid: UID
    of: bare-
    ports: null
  - addressType: IPv4
    endpoints:
    - addresses:
      - ADDRESS
      conditions:
        ready: true
        serving: true
        terminating: false
      nodeName: NODE
      targetRef:
        kind: Pod
        name: x-0
        namespace: service-endpoints
        uid: UID
    of: web-
    ports:
    - name: http
      port: 8080
      protocol: TCP
  - addressType: IPv4
    endpoints: null
    of: empty-
    ports: null
