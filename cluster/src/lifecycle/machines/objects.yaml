# What `up --advertise` adds to a cluster. The names are those of lib/api/src/machines.rs.
- {apiVersion: v1, kind: Namespace, metadata: {name: balsa-system}}

# A token: read the roster, and get the certificate of a node that does not exist yet.
- apiVersion: rbac.authorization.k8s.io/v1
  kind: ClusterRole
  metadata: {name: "balsa:join"}
  rules:
    - {apiGroups: [certificates.k8s.io], resources: [certificatesigningrequests], verbs: [create, get]}
    - {apiGroups: [certificates.k8s.io], resources: [certificatesigningrequests/balsanode], verbs: [create]}
- apiVersion: rbac.authorization.k8s.io/v1
  kind: ClusterRoleBinding
  metadata: {name: "balsa:join"}
  roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "balsa:join"}
  subjects: [{kind: Group, name: "system:bootstrappers"}]

# A node: renew its certificate, and leave. Admission lets it delete no other node.
- apiVersion: rbac.authorization.k8s.io/v1
  kind: ClusterRole
  metadata: {name: "balsa:machine"}
  rules:
    - {apiGroups: [certificates.k8s.io], resources: [certificatesigningrequests/selfbalsanode], verbs: [create]}
    - {apiGroups: [""], resources: [nodes], verbs: [delete]}
    - {apiGroups: [""], resources: [persistentvolumes], verbs: [list]}
- apiVersion: rbac.authorization.k8s.io/v1
  kind: ClusterRoleBinding
  metadata: {name: "balsa:machine"}
  roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "balsa:machine"}
  subjects: [{kind: Group, name: "system:nodes"}]

- apiVersion: rbac.authorization.k8s.io/v1
  kind: Role
  metadata: {name: roster, namespace: balsa-system}
  rules: [{apiGroups: [""], resources: [configmaps], resourceNames: [roster], verbs: [get, list, watch]}]
- apiVersion: rbac.authorization.k8s.io/v1
  kind: RoleBinding
  metadata: {name: roster, namespace: balsa-system}
  roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: roster}
  subjects:
    - {kind: Group, name: "system:bootstrappers"}
    - {kind: Group, name: "system:nodes"}
    - {kind: User, name: "balsa:page"}
    - {kind: User, name: "balsa:balancer"}

# `join` sends packets between these pods, because a node may not create any. Their empty logs show that the API server reaches a node.
- apiVersion: apps/v1
  kind: DaemonSet
  metadata: {name: network-check, namespace: balsa-system}
  spec:
    selector: {matchLabels: {app: network-check}}
    template:
      metadata: {labels: {app: network-check}}
      spec:
        automountServiceAccountToken: false
        tolerations: [{operator: Exists}]
        containers: [{name: pause, image: "balsa/pause:1"}]
- apiVersion: rbac.authorization.k8s.io/v1
  kind: Role
  metadata: {name: network-check, namespace: balsa-system}
  rules: [{apiGroups: [""], resources: [pods/log], verbs: [get]}]
- apiVersion: rbac.authorization.k8s.io/v1
  kind: RoleBinding
  metadata: {name: network-check, namespace: balsa-system}
  roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: network-check}
  subjects: [{kind: Group, name: "system:nodes"}]
