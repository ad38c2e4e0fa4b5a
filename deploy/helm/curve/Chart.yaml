apiVersion: v2
name: curve
description: Distributed block storage, its node agent and its CSI driver
type: application
version: 0.7.0
appVersion: 0.7.0
kubeVersion: ">=1.28.0-0"
