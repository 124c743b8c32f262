name: shop
networking: {apiServerAddress: 0.0.0.0, apiServerPort: 7000, podSubnet: 10.5.0.1/16, disableDefaultCNI: yes, dnsSearch: []}
featureGates: {SidecarContainers: true}
runtimeConfig: {api/alpha: "false"}
containerdConfigPatches:
- |-
  [plugins."io.containerd.grpc.v1.cri".registry.mirrors."localhost:5001"]
    endpoint = ["http://registry:5000"]
kubeadmConfigPatches:
- |
  kind: KubeletConfiguration
  maxPods: 20
  ---
  kind: InitConfiguration
  skipPhases: [addon/kube-proxy]
nodes:
- role: control-plane
  extraPortMappings:
  - {containerPort: 80, hostPort: 8080}
  - {containerPort: 53, protocol: udp, listenAddress: 0.0.0.0}
  extraMounts:
  - {hostPath: ./policies/, containerPath: /on/node, readOnly: true}
  kubeadmConfigPatches:
  - |
    kind: ClusterConfiguration
    metadata: {name: config}
    apiServer:
      certSANs: [one.test]
      extraArgs: {audit-policy-file: /in/pod/audit.yaml, audit-log-path: "-", api-audiences: gone}
      extraVolumes: [{name: a, hostPath: /on/node, mountPath: /in/pod}]
  kubeadmConfigPatchesJSON6902:
  - kind: ClusterConfiguration
    patch: |
      - {op: add, path: /apiServer/certSANs/-, value: two.test}
      - {op: remove, path: /apiServer/extraArgs/api-audiences}
      - {op: add, path: /apiServer/extraArgs/-, value: {name: service-node-port-range, value: 80-32767}}
- &worker
  role: worker
  labels: {gpu: yes, version: 1.10, ready: True, empty: }
- <<: *worker
  labels: {}
  kubeadmConfigPatches:
  - |
    kind: JoinConfiguration
    nodeRegistration:
      taints: [{key: a, effect: NoExecute}]
      kubeletExtraArgs:
      - {name: node-labels, value: "a=1, b="}
      - {name: node-labels, value: c=3}
      - {name: register-with-taints, value: "b=2:NoSchedule"}
      - {name: max-pods, value: "9"}
