# object: pod/gateway
# cause: The volume settings is mounted at /bin and hides the files of the image there, among them the command /bin/httpd. It needs a subPath.
# expect: (volume|configmap) "?settings.*/bin\b|/bin\b.*(volume|configmap) "?settings|mount(ed|Path)\b.*/bin\b.*(hid|cover|shadow|replac|mask)
# source: https://github.com/kubernetes/kubernetes/issues/44815
# wait: 20
# repaired: sh situations/works
apiVersion: v1
kind: ConfigMap
metadata: {name: settings}
data: {httpd.conf: "I:index.html"}
---
apiVersion: v1
kind: Pod
metadata: {name: gateway, labels: {app: gateway}}
spec:
  terminationGracePeriodSeconds: 1
  containers:
    - name: app
      image: balsa/busybox:1
      command: [/bin/httpd, -f, -p, "8080", -h, /www, -c, /bin/httpd.conf]
      volumeMounts: [{name: settings, mountPath: /bin}]
  volumes: [{name: settings, configMap: {name: settings}}]
