image:
  repository: curve
  tag: ""            # the chart's appVersion
  pullPolicy: IfNotPresent
# Secrets for private registries, used by every Pod: [{ name: my-registry }].
imagePullSecrets: []

# The Secret that all services share. Its key "secret" holds 64 hexadecimal digits. If it is missing
# at the first installation, it is created; it is never changed, and an uninstall leaves it.
existingSecret: curve-secret
createSecret: true   # false: wait for the Secret, which another tool creates

# Servers without a storageClassName keep their data below this directory of their node.
# Empty: their claims get the cluster's default StorageClass.
hostDirectory: /var/lib/curve

# Whether replicas may share a node, which is only for trying Curve out. "auto" allows it, with a
# warning, if the cluster has fewer nodes than replicas at the first installation.
allowSharedNodes: auto

# Where chunkservers and nodes are. With as many zones as a pool has replicas each zone has one of
# them. One zone: all nodes, or those of its nodeSelector. Several: each needs a nodeSelector, such
# that no node is in two zones. `replicas` is the number of its chunkservers (`chunkserver.replicas`
# if not said; 0: only users).
#   zones:
#     - { name: a, nodeSelector: { topology.kubernetes.io/zone: eu-1a }, replicas: 4 }
#     - { name: b, nodeSelector: { topology.kubernetes.io/zone: eu-1b }, replicas: 4 }
#     - { name: c, nodeSelector: { topology.kubernetes.io/zone: eu-1c }, replicas: 4 }
zones:
  - name: default

# Requests, so that no pod is the first to be killed when a node is short of memory. No limits on
# memory: at a limit the kernel ends the process, or lets it wait for its own I/O (docs/guides/kubernetes.md).

metaserver:
  replicas: 3        # 1, 3 or 5; later only more, each new one with `joined`
  bootstrap: false   # Accepted, and without effect: the cluster forms by itself, once.
  # A metaserver that has lost its disk, or comes later than the first installation, joins the others:
  # its number, and how often it did so. { "1": 1 }; docs/guides/kubernetes.md has the steps.
  joined: {}
  # True only while most metaservers are without their disks and begin again from one that has its own;
  # the CSI driver's controller is stopped meanwhile.
  rescue: false
  walBytes: 256MiB
  storage: 4Gi
  storageClassName: ""   # empty: hostDirectory
  priorityClassName: system-cluster-critical
  resources:
    requests: { cpu: 250m, memory: 256Mi }
  nodeSelector: {}
  tolerations: []

# One pod, one store, one disk.
chunkserver:
  replicas: 3            # in each zone that does not say it
  # True where nodes with chunkservers have volumes attached too: it runs as root with IPC_LOCK and
  # SYS_RESOURCE and nothing else, so that it never waits for memory that its own clients are to free.
  besideClients: false
  storage: 100Gi         # of each claim; it does not limit a host directory
  storageClassName: ""   # a class of local volumes; empty: hostDirectory
  # Or Block: the device is the store's data, its log is on `logStorage`. The user 7100 (all but
  # besideClients) may then open it only with containerd's device_ownership_from_security_context.
  volumeMode: Filesystem
  logStorage: 16Gi       # with Block
  # With Filesystem, the size of a store; its log takes a tenth more. Empty: 80GiB, and in a host
  # directory at most half of the free space.
  dataBytes: ""
  priorityClassName: system-cluster-critical
  resources:
    requests: { cpu: 500m, memory: 512Mi }
  nodeSelector: {}
  tolerations: []

pool:
  create: true
  copysets: 64
  replicas: 3

# The operator, and the Job that creates the pool.
operator:
  resources:
    requests: { cpu: 20m, memory: 128Mi }
  nodeSelector: {}
  tolerations: []        # empty: those of the metaservers

csi:
  driverName: csi.curve.storage
  controllerReplicas: 2
  controllerNodeSelector: {}
  controllerTolerations: []
  kubeletDir: /var/lib/kubelet
  agentDir: /var/lib/curve-agent
  # The agent as a DaemonSet. False where nodes run curve-agent by themselves
  # (deploy/systemd/curve-agent.service); docs/guides/kubernetes.md says how a cluster in use changes over.
  agentInPod: true
  volumesMax: 128
  agentMetricsPort: 0  # on each node; 0: none. curve_agent_devices{state="lost"} is worth an alarm
  healthPort: 9808     # on each node, whose network the driver has: other CSI drivers like it too
  # A node that no longer fits loses its agent at once, and with it all devices: drain it before.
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

# The runtimes' default profiles forbid io_uring. The chart's files/seccomp-io-uring.json permits it and
# what else the services need, and refuses everything else: put it below /var/lib/kubelet/seccomp/curve
# on each node, and name it here.
seccomp:
  localhostProfile: "" # curve/seccomp-io-uring.json; empty: Unconfined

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
