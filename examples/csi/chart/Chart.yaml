apiVersion: v2
name: dmio
description: Volumes that are mirrored over the disks of the nodes
version: 0.7.0
appVersion: 0.7.0
