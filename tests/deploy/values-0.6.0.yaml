# The default values of chart 0.6.0, which `helm upgrade --reuse-values` gives a later chart.
image:
  repository: curve
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []
existingSecret: curve-secret
createSecret: true
security:
  strict: auto
  dataTls: auto
  caSecret: ""
  secretRotation: 0
  caRotation: 0
  force: false
networkPolicy:
  enabled: false
  clientNetworks: []
  httpFrom: []
  cilium: auto
checkNodes: true
pollMicroseconds: 400
guardUninstall: true
priorityQuota: auto
hostDirectory: /var/lib/curve
acceptLocalDisks: false
allowSharedNodes: auto
zones:
  - name: default
metaserver:
  replicas: 3
  bootstrap: false
  joined: {}
  rescue: false
  restore: false
  walBytes: 256MiB
  storage: 4Gi
  storageClassName: ""
  priorityClassName: system-cluster-critical
  resources:
    requests: { cpu: 100m, memory: 512Mi }
  nodeSelector: {}
  tolerations: []
chunkserver:
  replicas: 3
  storesPerDisk: 1
  autoNodeSelector: {}
  besideClients: true
  storage: 100Gi
  storageClassName: ""
  volumeMode: Filesystem
  logStorage: 16Gi
  dataBytes: ""
  checksumCacheBytes: ""
  diskClass: ""
  priorityClassName: system-cluster-critical
  resources:
    requests: { cpu: 200m, memory: auto }
  nodeSelector: {}
  tolerations: []
pool:
  create: true
  copysets: 0
  replicas: 3
  acceptRisk: false
  diskClass: ""
  quota: ""
  overcommit: ""
  trashTime: ""
  locality: ""
pools: []
operator:
  nodeFailover: true
  replacePods: auto
  replaceNodes: true
  replaceAfterSeconds: 300
  priorityClassName: system-cluster-critical
  resources:
    requests: { cpu: 20m, memory: 128Mi }
  nodeSelector: {}
  tolerations: []
csi:
  driverName: csi.curve.storage
  controllerReplicas: 2
  controllerNodeSelector: {}
  controllerTolerations: []
  controllerPriorityClassName: system-cluster-critical
  nodePriorityClassName: system-node-critical
  kubeletDir: /var/lib/kubelet
  agentDir: /var/lib/curve-agent
  agentInPod: true
  volumesMax: 128
  agentMetricsPort: 0
  healthPort: 9808
  nodeSelector: {}
  tolerations:
    - operator: Exists
  agentDeviceType: auto
  agentIoThreads: 0
  agentResources:
    requests: { cpu: 100m, memory: 400Mi }
  driverResources:
    requests: { cpu: 10m, memory: 128Mi }
  controllerResources:
    requests: { cpu: 10m, memory: 128Mi }
  sidecarResources:
    requests: { cpu: 5m, memory: 32Mi }
  sidecars:
    provisioner: ""
    attacher: registry.k8s.io/sig-storage/csi-attacher:v4.13.1
    resizer: ""
    snapshotter: registry.k8s.io/sig-storage/csi-snapshotter:v8.4.0
    snapshotMetadata: ""
    registrar: registry.k8s.io/sig-storage/csi-node-driver-registrar:v2.15.0
    livenessProbe: registry.k8s.io/sig-storage/livenessprobe:v2.17.0
snapshots:
  enabled: true
  syncFirst: true
  groups: false
  createClasses: auto
  className: curve
  defaultClass: true
  deletionPolicy: Delete
  metadata:
    enabled: false
    tlsSecret: ""
    caCert: ""
repositories: []
policies: []
backups:
  url: ""
  publicKey: ""
  rate: ""
  className: curve-backup
  deletionPolicy: Retain
  envSecret: ""
  keySecret: curve-backup-key
  classSecrets: []
  serviceAccountAnnotations: {}
  volumes: []
  volumeMounts: []
workers:
  enabled: true
  replicas: 1
  backupsMax: 2
  priorityClassName: system-cluster-critical
  resources:
    requests: { cpu: 10m, memory: 400Mi }
  nodeSelector: {}
  tolerations: []
shares:
  enabled: true
  replicas: 3
  directory: /var/lib/curve-share-server
  leaseSeconds: 15
  graceSeconds: 20
  metricsPort: 0
  priorityClassName: system-cluster-critical
  resources:
    requests: { cpu: 10m, memory: 256Mi }
  nodeSelector: {}
  tolerations: []
gateways:
  enabled: false
  replicas: 2
  besideClients: true
  allowedNetworks: []
  priorityClassName: system-cluster-critical
  resources:
    requests: { cpu: 250m, memory: 256Mi }
  nodeSelector: {}
  tolerations: []
dashboard:
  ingress:
    host: ""
    className: ""
    tlsSecret: ""
    annotations: {}
monitoring:
  labels: {}
  job: ""
  podMonitor:
    enabled: false
    interval: 30s
  prometheusRule:
    enabled: false
    disabledAlerts: []
  grafanaDashboard:
    enabled: false
    labels: {}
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
