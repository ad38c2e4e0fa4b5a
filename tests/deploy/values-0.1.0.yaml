# The default values of chart 0.1.0, which is all that `helm upgrade --reuse-values` gives a later chart.
image:
  repository: curve
  tag: ""
  pullPolicy: IfNotPresent
existingSecret: curve-secret
zones:
  - name: default
metaserver:
  replicas: 3
  bootstrap: false
  joined: {}
  rescue: false
  walBytes: 256MiB
  storage: 4Gi
  storageClassName: ""
  priorityClassName: system-cluster-critical
  resources:
    requests: { cpu: 250m, memory: 256Mi }
  nodeSelector: {}
  tolerations: []
chunkserver:
  replicas: 3
  besideClients: false
  storage: 100Gi
  storageClassName: ""
  volumeMode: Filesystem
  logStorage: 16Gi
  dataBytes: 80GiB
  priorityClassName: system-cluster-critical
  resources:
    requests: { cpu: 500m, memory: 512Mi }
  nodeSelector: {}
  tolerations: []
pool:
  create: true
  copysets: 64
  replicas: 3
csi:
  driverName: csi.curve.storage
  controllerReplicas: 2
  kubeletDir: /var/lib/kubelet
  agentDir: /var/lib/curve-agent
  agentInPod: true
  volumesMax: 128
  agentMetricsPort: 0
  healthPort: 9808
  nodeSelector: {}
  tolerations:
    - operator: Exists
  agentResources:
    requests: { cpu: 100m, memory: 256Mi }
  driverResources:
    requests: { cpu: 50m, memory: 128Mi }
  controllerResources:
    requests: { cpu: 50m, memory: 128Mi }
  sidecarResources:
    requests: { cpu: 10m, memory: 32Mi }
  sidecars:
    provisioner: registry.k8s.io/sig-storage/csi-provisioner:v5.3.0
    attacher: registry.k8s.io/sig-storage/csi-attacher:v4.10.0
    resizer: registry.k8s.io/sig-storage/csi-resizer:v1.14.0
    registrar: registry.k8s.io/sig-storage/csi-node-driver-registrar:v2.15.0
    livenessProbe: registry.k8s.io/sig-storage/livenessprobe:v2.17.0
seccomp:
  localhostProfile: ""
storageClasses:
  - name: curve
    default: false
    fsType: ext4
    reclaimPolicy: Delete
    parameters: {}
  - name: curve-xfs
    default: false
    fsType: xfs
    reclaimPolicy: Delete
    parameters: {}
  - name: curve-scratch
    default: false
    fsType: xfs
    reclaimPolicy: Delete
    parameters:
      autoGrowThreshold: "80"
      autoGrowStep: "50%"
      autoGrowLimit: 1TiB
      trimInterval: 1h
