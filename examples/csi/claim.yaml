# A claim, and a pod that writes to it and moves when its node dies.
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data}
spec:
  storageClassName: dmio
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 1Gi}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: writer}
spec:
  strategy: {type: Recreate}
  selector:
    matchLabels: {app: writer}
  template:
    metadata:
      labels: {app: writer}
    spec:
      # Without these, Kubernetes waits five more minutes.
      tolerations:
        - {key: node.kubernetes.io/unreachable, effect: NoExecute, tolerationSeconds: 0}
        - {key: node.kubernetes.io/not-ready, effect: NoExecute, tolerationSeconds: 0}
      containers:
        - name: writer
          image: busybox:stable
          command: [sh, -ec, "trap exit TERM; while :; do date +%s >> /data/log; sync /data/log; sleep 1; done"]
          volumeMounts: [{name: data, mountPath: /data}]
      volumes:
        - {name: data, persistentVolumeClaim: {claimName: data}}
