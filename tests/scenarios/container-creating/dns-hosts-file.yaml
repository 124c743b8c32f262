# The pod's name, dots included, is in /etc/hostname and, with its subdomain and the host aliases, in /etc/hosts.
- create:
    kind: Pod
    metadata: {name: web.v1}
    spec:
      restartPolicy: Never
      subdomain: sub
      hostAliases: [{ip: 192.0.2.1, hostnames: [one.test, two.test]}]
      containers: [{run: "hostname; echo $HOSTNAME; cat /etc/hostname /etc/hosts"}]
- {wait: pod/web.v1, until: Succeeded}
- logs: pod/web.v1
--- # Recorded
kubernetes: v1.37.2
digest: bb8da1f636de
outcomes:
  1 create Pod:
    answer: '201'
    warnings:
    - 'metadata.name: this is used in the Pod''s hostname, which can result in surprising behavior; a DNS label is recommended: [must not contain dots]'
  2 wait pod/web.v1: reached
  3 logs pod/web.v1:
  - web.v1
  - web.v1
  - web.v1
  - '# Kubernetes-managed hosts file.'
  - "127.0.0.1\tlocalhost"
  - "::1\tlocalhost ip6-localhost ip6-loopback"
  - "fe00::0\tip6-localnet"
  - "fe00::0\tip6-mcastprefix"
  - "fe00::1\tip6-allnodes"
  - "fe00::2\tip6-allrouters"
  - "ADDRESS\tweb.v1.sub.dns-hosts-file.svc.cluster.local\tweb.v1"
  - ''
  - '# Entries added by HostAliases.'
  - "192.0.2.1\tone.test\ttwo.test"
