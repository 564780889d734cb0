# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

# A pod with a mirror of two volumes, which should be on different disks or machines.  A sidecar serves it on a Unix
# socket, to the other containers of the pod; needs Kubernetes >= 1.29.
#
# There is no image of dmio: make one of Debian with the packages of 'make deb', and name it below.

apiVersion: v1
kind: Pod
metadata:
  name: on-a-mirror
spec:
  initContainers:
    - name: mirror
      image: dmio:0.7.0
      restartPolicy: Always             # a sidecar: starts before the others, and ends after them
      command:
        - sh
        - -e
        - -c
        - |
          rm -f /run/dmio/mirror.sock /run/dmio/control
          if [ ! -e /one/a.img.dmlog ] && [ ! -e /two/b.img.dmlog ]; then
            truncate -s '>1G' /one/a.img /two/b.img
            set -- init=clean           # only the first time; refused if they are not alike
          fi
          exec nbdkit -f -U /run/dmio/mirror.sock dmio /one/a.img /two/b.img control=/run/dmio/control "$@"
      startupProbe:                     # only asks, and is content if the mirror answers, degraded or not
        exec:
          command: [dmioctl, -s, /run/dmio/control, status]
        periodSeconds: 2
        failureThreshold: 60
      volumeMounts:
        - {name: socket, mountPath: /run/dmio}
        - {name: one, mountPath: /one}
        - {name: two, mountPath: /two}
  containers:
    - name: client
      image: dmio:0.7.0
      command:
        - sh
        - -c
        - |
          trap exit TERM
          nbdinfo 'nbd+unix:///?socket=/run/dmio/mirror.sock'
          sleep infinity & wait
      volumeMounts:
        - {name: socket, mountPath: /run/dmio}
  volumes:
    - name: socket
      emptyDir: {}
    - name: one
      persistentVolumeClaim: {claimName: one}
    - name: two
      persistentVolumeClaim: {claimName: two}
