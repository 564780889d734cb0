# Its name has the addresses of all leg servers.
apiVersion: v1
kind: Service
metadata: {name: dmio-legs, namespace: {{ .Release.Namespace }}}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: dmio-leg}
  ports:
    - {name: nbd, port: {{ .Values.legs.port }}}
    - {name: metrics, port: {{ .Values.legs.metricsPort }}}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: dmio-leg, namespace: {{ .Release.Namespace }}}
spec:
  selector:
    matchLabels: {app: dmio-leg}
  updateStrategy: {type: RollingUpdate, rollingUpdate: {maxUnavailable: 1}}
  template:
    metadata:
      labels: {app: dmio-leg}
      annotations: {prometheus.io/scrape: "true", prometheus.io/port: "{{ .Values.legs.metricsPort }}"}
    spec:
      automountServiceAccountToken: false
      priorityClassName: system-node-critical
      hostNetwork: true # so a leg server keeps its address
      dnsPolicy: ClusterFirstWithHostNet
      nodeSelector: {{ toJson .Values.legs.nodeSelector }}
      tolerations: {{ toJson .Values.legs.tolerations }}
      terminationGracePeriodSeconds: 600 # for preStop
      containers:
        - name: leg
          image: {{ .Values.image }}
          # nbdkit would wait for its clients to leave, and SIGKILL does no harm.
          command:
            - sh
            - -c
            - |
              case $IP in *:*) host=[$IP] ;; *) host=$IP ;; esac
              echo "--machine=nbds://$host:{{ .Values.legs.port }} {{ include "dmio.legs" . }} --key=/key/key.psk" > /tmp/options
              trap 'kill $!; sleep 1; exit' TERM
              nbdkit -f -i "$IP" -p {{ .Values.legs.port }} --tls=require --tls-psk=/key/key.psk \
                dmio-leg dir=/data "metrics=$host:{{ .Values.legs.metricsPort }}" &
              wait $!
          env:
            - {name: IP, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}
            - {name: DMIO_ROOT, value: /tmp}
          # A new pod is ready when the volumes could do without any other; an old one ends when
          # they can do without it.
          readinessProbe:
            exec: {command: [sh, -fc, "exec dmio-csi leg-ready `cat /tmp/options`"]}
            periodSeconds: 5
            timeoutSeconds: 30
          lifecycle:
            preStop:
              exec: {command: [sh, -fc, "exec dmio-csi leg-stop `cat /tmp/options`"]}
          resources: {requests: {cpu: 50m, memory: 128Mi}}
          securityContext: {{ include "dmio.confined" . }}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: key, mountPath: /key}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - {name: data, hostPath: {path: {{ quote .Values.legs.directory }}, type: DirectoryOrCreate}}
        - {{ include "dmio.key" . }}
        - {name: tmp, emptyDir: {medium: Memory}}
