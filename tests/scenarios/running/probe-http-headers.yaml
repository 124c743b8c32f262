# An HTTP probe sends repeated headers, lets the manifest set Host, and leaves out an empty Accept.
- create:
    kind: Pod
    spec:
      containers:
      - run: |
          cat >/serve <<'END'
          while read -r line && [ ${#line} -gt 1 ]; do echo "$line"; done >/new
          mv /new /request
          printf 'HTTP/1.0 200 OK\r\nContent-Length: 0\r\n\r\n'
          END
          while :; do nc -l -p 8080 -e sh /serve || sleep 1; done
        readinessProbe:
          httpGet:
            port: 8080
            path: ready?full=1
            httpHeaders:
            - {name: Host, value: shop.example}
            - {name: x-tag, value: one}
            - {name: X-Tag, value: two}
            - {name: Accept, value: ''}
          periodSeconds: 3
          timeoutSeconds: 20
- {wait: pod/p, until: Ready}
- {exec: pod/p, run: "tr -d '\\r' </request | sed 's|kube-probe/.*|kube-probe|' | sort"}
--- # Recorded
kubernetes: v1.37.2
digest: 23e5b0ea9ae8
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 exec pod/p:
    exitCode: 0
    output:
    - 'Connection: close'
    - GET /ready?full=1 HTTP/1.1
    - 'Host: shop.example'
    - 'User-Agent: kube-probe'
    - 'X-Tag: one'
    - 'X-Tag: two'
