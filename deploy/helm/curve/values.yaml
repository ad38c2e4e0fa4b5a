# tools/gen-docs turns the comment above each value into a row of docs/reference/chart.md.
# The Pods have requests but no memory limits: docs/guides/kubernetes.md#memory says why.

image:
  # The image of all Curve containers.
  repository: curve
  # Empty: the chart's appVersion. The image must be of the chart's version.
  tag: ""
  # `Always`, `IfNotPresent` or `Never`.
  pullPolicy: IfNotPresent
# Secrets for private registries, used by every Pod: `[{name: my-registry}]`.
imagePullSecrets: []

# The Secret that all services of an open cluster share. Its key `secret` holds 64 hexadecimal
# digits. If it exists at the first installation, the cluster starts open. It is never changed.
existingSecret: curve-secret
# Create the cluster's secret if that Secret is missing at the first installation. With `false`,
# Curve waits until another tool has created it.
createSecret: true

security:
  # `true` makes the cluster strict and `false` opens it, both without downtime. With `auto`, a new
  # cluster is strict unless `existingSecret` exists, and an existing cluster stays as it is.
  strict: auto
  # Encrypt data and replication with TLS. With `auto`, it is on in a strict cluster.
  dataTls: auto
  # A Secret of type `kubernetes.io/tls` with the certificate and key of your own CA. The cluster
  # follows its changes. Empty: the operator creates a CA.
  caSecret: ""
  # Raise this number to replace the cluster's secret.
  secretRotation: 0
  # Raise this number to replace the CA by one that the operator creates. Ignored with `caSecret`.
  caRotation: 0
  # Do not wait for clients that a change shuts out. Their I/O stops.
  force: false

networkPolicy:
  # Create NetworkPolicies that admit only the connections that Curve needs.
  enabled: false
  # The networks from which nodes and your own clients reach Pods, such as `[10.0.0.0/24]`. Required.
  # With an overlay network, include the nodes' tunnel addresses.
  clientNetworks: []
  # The NetworkPolicy peers that may reach metrics, the REST API and the dashboard. Empty: all.
  httpFrom: []
  # Also admit all nodes as clients by CiliumNetworkPolicies, here and at the gateways.
  # `auto` does so if the cluster has that CRD.
  cilium: auto

# Check each node before the installation and when it joins, and keep Curve's Pods off those that fail.
checkNodes: true
# The setting `poll_us` of chunkservers, agents and gateways. 0 turns polling off.
pollMicroseconds: 400
# Make `helm uninstall` refuse while claims are in use, by a ValidatingAdmissionPolicy (Kubernetes 1.30).
guardUninstall: true
# Create a ResourceQuota that permits the Pods' priority classes in this namespace. `auto` does so on GKE.
priorityQuota: auto

# Servers without a `storageClassName` keep their data below this directory of their node.
# Empty: their claims get the cluster's default StorageClass.
hostDirectory: /var/lib/curve
# Allow data on the disks of nodes that a provider replaces, as on GKE, EKS and AKS. It is lost if the
# provider deletes nodes faster than Curve can copy it.
acceptLocalDisks: false

# Whether replicas may share a node, which is only for trying Curve out. `auto` allows it, with a
# warning, if the cluster has fewer nodes than replicas at the first installation.
allowSharedNodes: auto

# The failure zones, such as `[{name: a, nodeSelector: {rack: r1}, replicas: 4}, ...]`. If there are
# several, each needs a `nodeSelector`, and no node may match two. `replicas` is the zone's number of
# chunkservers: `chunkserver.replicas` by default, and 0 for a zone that only uses volumes.
zones:
  - name: default

metaserver:
  # 1, 3 or 5. It can only be raised later, with an entry in `joined` for each new metaserver.
  replicas: 3
  # Accepted for compatibility and ignored: the cluster forms by itself, once.
  bootstrap: false
  # For a metaserver that has lost its disk or is added later: its ordinal, and how many times it
  # has joined, such as `{"1": 1}`. See docs/guides/kubernetes-recovering.md#replacing-a-metaserver.
  joined: {}
  # Set it only while most metaservers have lost their disks and are restored from one that has
  # not. It stops the CSI controller.
  rescue: false
  # Empty metaservers wait for `curve metadata restore`. It stops the CSI controller.
  restore: false
  # Size of each metaserver's WAL.
  walBytes: 256MiB
  # Size of each metaserver's claim.
  storage: 4Gi
  # Class of the claims. Empty: use `hostDirectory`.
  storageClassName: ""
  # Priority class of the metaservers.
  priorityClassName: system-cluster-critical
  # Resources of each metaserver. The request covers 10,000 volumes with 24 snapshots each.
  resources:
    requests: { cpu: 100m, memory: 512Mi }
  # Nodes that may run metaservers.
  nodeSelector: {}
  # Tolerations of the metaservers.
  tolerations: []

chunkserver:
  # Disks in each zone that has no `replicas` of its own. Each gets `storesPerDisk` chunkservers.
  replicas: 3
  # Chunkservers for each disk, from 1 to 16. Each is a Pod with one store, one claim and one I/O thread.
  # Above 1, all stores of a node count as one disk, which never gets two replicas of a copyset.
  storesPerDisk: 1
  # Each node with these labels gets `storesPerDisk` chunkservers by itself, in addition to `replicas`.
  # The value cannot be taken back once such chunkservers exist.
  autoNodeSelector: {}
  # Run as root with only IPC_LOCK and SYS_RESOURCE, so that a chunkserver never waits for memory that
  # clients on its node must free.
  besideClients: true
  # Size of each chunkserver's claim. It can grow if the class allows that, and does not limit a host directory.
  storage: 100Gi
  # A class of local volumes, or on managed nodes of network disks. Empty: use `hostDirectory`.
  storageClassName: ""
  # With `Block`, the claim is a raw device for the data, and a second claim holds the WAL. Unless
  # `besideClients` is on, this needs `device_ownership_from_security_context` in the runtime.
  volumeMode: Filesystem
  # With `Block`, the size of the WAL's claim.
  logStorage: 16Gi
  # With `Filesystem`, the size of a store; its WAL takes a tenth more. Empty: 80GiB, and in a host
  # directory at most half of the free space. Existing stores grow to a larger value, and never shrink.
  dataBytes: ""
  # With `Filesystem`, zeros are written over each new store while it serves, or with `full` before it
  # starts. That speeds up large writes, but fills a thin disk. `falloc` only allocates the space.
  preallocation: background
  # Each store's memory for checksums: at least 16MiB, or 0 for no limit. Empty: 1GiB.
  checksumCacheBytes: ""
  # Class of the disks, such as nvme, ssd or hdd. Empty: each chunkserver detects it.
  diskClass: ""
  # Priority class of the chunkservers.
  priorityClassName: system-cluster-critical
  # Resources of each chunkserver. The memory request `auto` is what a full store needs, and at
  # least 512Mi. It stays within a memory limit, if you set one. A busy chunkserver uses a whole
  # CPU; request that much where other Pods compete for it.
  resources:
    requests: { cpu: 200m, memory: auto }
  # Nodes that may run chunkservers.
  nodeSelector: {}
  # Tolerations of the chunkservers.
  tolerations: []

pool:
  # Create the pool `default`, and apply the values below to it at each upgrade.
  create: true
  # Copysets of that pool, a power of two. 0 chooses the number from the disks, and lets the pool grow with them.
  copysets: 0
  # Replicas of each copyset.
  replicas: 3
  # With two replicas, 1 lets either go on alone (docs/guides/two-replicas.md), and 2 waits for both.
  # 0 leaves the pool as it is.
  minReplicas: 0
  # Allow a new pool with fewer than three replicas, and an upgrade that lowers `replicas`, changes it to 2,
  # or sets `minReplicas` to 1.
  acceptRisk: false
  # Use only disks of this class. For this value and the next three, empty leaves
  # the pool's setting as it is, and `none` removes it.
  diskClass: ""
  # Limit of the sum of the volumes' sizes, such as 10Ti.
  quota: ""
  # Limit of that sum as a multiple of the pool's capacity, such as 1.5.
  overcommit: ""
  # How long the volume of a deleted claim stays in the trash, such as 7d.
  trashTime: ""
  # Serve Pods from replicas in their `zone` or on their `host`, or `off`. Empty leaves an existing pool
  # as it is, and turns locality on for a new pool on several nodes.
  locality: ""

# Further pools, such as `[{name: fast, diskClass: nvme}]`. Each takes the keys of `pool` except `create`.
# A StorageClass selects one by its parameter `pool`. A pool that you take off the list stays.
pools: []

operator:
  # Fence a node that has stopped reporting, and let its Pods start elsewhere.
  nodeFailover: true
  # Delete a Pod whose mount is dead, so that its controller replaces it. `auto` follows `nodeFailover`.
  replacePods: auto
  # Replace the servers of nodes that are deleted or about to be.
  replaceNodes: true
  # How long a deleted Node may take to register again, or a rebooted cloud machine to mount its disk, from 0 to 86400.
  replaceAfterSeconds: 300
  # Priority class of the operator, and of the Job that creates the pool.
  priorityClassName: system-cluster-critical
  # Resources of the operator and of the chart's Jobs.
  resources:
    requests: { cpu: 20m, memory: 128Mi }
  # Resources of each container that checks a node. With requests, a full node cannot be checked.
  checkResources:
    requests: { cpu: "0", memory: "0" }
  # Resources of each drain guard.
  guardResources:
    requests: { cpu: 1m, memory: 8Mi }
  # Nodes that may run the operator and that Job.
  nodeSelector: {}
  # Tolerations of the operator and of that Job. Empty: those of the metaservers.
  tolerations: []

csi:
  # Name of the CSI driver, and so the provisioner of the StorageClasses.
  driverName: csi.curve.storage
  # Pods of the CSI controller.
  controllerReplicas: 2
  # Nodes that may run the controller.
  controllerNodeSelector: {}
  # Tolerations of the controller.
  controllerTolerations: []
  # Priority class of the controller.
  controllerPriorityClassName: system-cluster-critical
  # Priority class of the agent and the node plugin.
  nodePriorityClassName: system-node-critical
  # The kubelet's root directory on the nodes. MicroK8s and k0s have another one.
  kubeletDir: /var/lib/kubelet
  # The node agent's directory on the nodes.
  agentDir: /var/lib/curve-agent
  # Run the node agent as a DaemonSet. Set `false` if the nodes run it under systemd;
  # docs/reference/chart.md#an-agent-under-systemd says how a cluster in use changes over.
  agentInPod: true
  # Volumes that one node may have at once. 0: no limit.
  volumesMax: 128
  # Port on each node for the agent's metrics. 0: none.
  agentMetricsPort: 7801
  # Port on each node for the node plugin's liveness probe. Change it if another CSI driver uses it.
  healthPort: 9808
  # Nodes that may use volumes. Drain a node before it stops matching this or `tolerations`, because
  # it loses all devices at once.
  nodeSelector: {}
  # Tolerations of the agent and the node plugin.
  tolerations:
    - operator: Exists
  # Type of new devices: auto, fuse, nbd or ublk. Attached volumes keep their type.
  agentDeviceType: auto
  # The agents' setting `io_threads`. 0: automatic, within the limits in agentResources.
  agentIoThreads: 0
  # Resources of the agent. The request covers 128 devices on one I/O thread; each further thread
  # locks about 100 MiB.
  agentResources:
    requests: { cpu: 100m, memory: 400Mi }
  # Resources of the node plugin.
  driverResources:
    requests: { cpu: 10m, memory: 128Mi }
  # Resources of the controller.
  controllerResources:
    requests: { cpu: 10m, memory: 128Mi }
  # Resources of each sidecar, and of the init container `first-login`.
  sidecarResources:
    requests: { cpu: 5m, memory: 32Mi }
  sidecars:
    # Image of external-provisioner. Empty: `registry.k8s.io/sig-storage/csi-provisioner:v6.4.1`, or
    # `v5.3.0` before Kubernetes 1.34.
    provisioner: ""
    # Image of external-attacher.
    attacher: registry.k8s.io/sig-storage/csi-attacher:v4.13.1
    # Image of external-resizer. Empty: `registry.k8s.io/sig-storage/csi-resizer:v2.3.1`, or `v1.14.0`
    # before Kubernetes 1.34.
    resizer: ""
    # Image of external-snapshotter's sidecar.
    snapshotter: registry.k8s.io/sig-storage/csi-snapshotter:v8.4.0
    # Image of external-snapshot-metadata. Empty: `registry.k8s.io/sig-storage/csi-snapshot-metadata:v1.0.0`,
    # or `v0.1.0` if the cluster has only the CRD of version `v1alpha1`.
    snapshotMetadata: ""
    # Image of node-driver-registrar.
    registrar: registry.k8s.io/sig-storage/csi-node-driver-registrar:v2.15.0
    # Image of livenessprobe.
    livenessProbe: registry.k8s.io/sig-storage/livenessprobe:v2.17.0

snapshots:
  # Run the snapshotter, which serves VolumeSnapshots. It waits while the cluster has no snapshot
  # CRDs. Clones of claims and scheduled snapshots do not need it.
  enabled: true
  # Sync a mounted file system before each snapshot, for up to 3 s.
  syncFirst: true
  # Also serve VolumeGroupSnapshots. Install their CRDs (`v1beta2`) first, because the snapshotter
  # otherwise waits for them and takes no snapshots at all.
  groups: false
  # Create the VolumeSnapshotClass, and with `groups` the VolumeGroupSnapshotClass. `auto` creates
  # each one if the cluster has its CRD at an install or upgrade.
  createClasses: auto
  # Name of these classes.
  className: curve
  # Use them for Curve's claims when a snapshot names no class.
  defaultClass: true
  # `Delete` deletes a snapshot with its Kubernetes object, and `Retain` keeps it.
  deletionPolicy: Delete
  metadata:
    # Serve the allocated and changed blocks of snapshots to backup programs. It needs the CRD
    # SnapshotMetadataService, and gives the controller the servers' seccomp profile.
    enabled: false
    # A Secret of type `kubernetes.io/tls`, for the name `RELEASE-snapshot-metadata.NAMESPACE.svc`.
    tlsSecret: ""
    # The certificate, in PEM, of the authority that has signed that Secret's certificate.
    caCert: ""

# Named repositories. Each has `name` and `url`, and optionally `secret`, `publicKey`, `noEncryption` and `pool`.
# The Secret has `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`, `privateKey`, or all three.
repositories: []

# Policies. Each has `name`; `all: true` or some of `pools`, `namespaces` and `labels`; one of `at`, `cron` and `every`;
# and optionally `timeZone`, `keep`, `backupTo` (the name of a repository), `keepBackups`, `rate`, `verifyEvery` and `paused`.
policies: []

backups:
  # The name of a repository, or a URL such as `s3://bucket/prefix`. The chart then creates a VolumeSnapshotClass whose
  # snapshots are also backed up there, under the conditions of `snapshots.createClasses`.
  url: ""
  # The public age key (`age1...`) with which these backups are encrypted. Empty: the key of the
  # named repository, if it has one.
  publicKey: ""
  # The bytes per second that one backup of that class may use, such as `50MiB`. Empty: no limit.
  rate: ""
  # Name of that class.
  className: curve-backup
  # `Retain` keeps the snapshot and its backup when the VolumeSnapshot or its namespace is deleted.
  # `Delete` deletes both.
  deletionPolicy: Retain
  # A Secret whose keys become environment variables of the workers, the operator and the CSI controller, such as
  # `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`. Restart these Pods after you change its content.
  envSecret: ""
  # A Secret whose key `privateKey` holds the private age keys. It needs to exist only while claims
  # are created from encrypted backups.
  keySecret: curve-backup-key
  # The Secrets that your own classes name, as `NAME` or `NAMESPACE/NAME`. The sidecars may read
  # only these.
  classSecrets: []
  # Annotations of the service accounts of the workers, the operator and the CSI controller, such as an IAM role.
  serviceAccountAnnotations: {}
  # Further volumes of these Pods, for a `file://` repository that all of them share or for a CA's
  # certificate. They must not be Curve's own.
  volumes: []
  # The mounts of those volumes.
  volumeMounts: []

workers:
  # Run the workers, which carry out backups, loads, moves and mirrors. With `false`, the leading metaserver
  # starts one in its own Pod when needed, without the environment and the volumes of `backups`.
  enabled: true
  # Number of workers. With two, reads of a loading volume do not wait for a lost Pod to be replaced.
  replicas: 1
  # Backups that one worker runs at once, from 1 to 32. Each needs about 100 MiB of memory.
  backupsMax: 2
  # Priority class of the workers.
  priorityClassName: system-cluster-critical
  # Resources of each worker.
  resources:
    requests: { cpu: 10m, memory: 400Mi }
  # Nodes that may run workers.
  nodeSelector: {}
  # Tolerations of the workers. Empty: those of the metaservers.
  tolerations: []

shares:
  # Run share servers. They serve file system claims with ReadWriteMany, and the claims that are
  # directories of a share.
  enabled: true
  # Number of share servers. Each serves any number of shares, and a failover needs two on different nodes.
  replicas: 3
  # A share server's directory on its node. It holds a lock and working files, but no data.
  directory: /var/lib/curve-share-server
  # The NFS lease, from 2 to 180. A node that is cut off for longer loses its locks.
  leaseSeconds: 15
  # The longest time for which a share that has moved waits for nodes to reclaim their locks. It
  # is at least the lease, and at most 270.
  graceSeconds: 20
  # Port on a share server's node for its metrics. 0: none.
  metricsPort: 0
  # Priority class of the share servers.
  priorityClassName: system-cluster-critical
  # Resources of each share server, with the Ganesha processes of all its shares.
  resources:
    requests: { cpu: 10m, memory: 256Mi }
  # Nodes that may run share servers. They run only on nodes that may also use volumes.
  nodeSelector: {}
  # Tolerations of the share servers, which `csi.tolerations` must cover. Empty: those that the
  # metaservers and the agents have in common.
  tolerations: []

gateways:
  # Run NVMe/TCP gateways. They serve the claims of StorageClasses with `transport: nvme-tcp`.
  enabled: false
  # Number of gateways, each on a node of its own. A failover needs two.
  replicas: 2
  # The same as `chunkserver.besideClients`, for the gateways.
  besideClients: true
  # The networks from which nodes reach Pods, such as `[10.0.0.0/24]`. A NetworkPolicy closes the
  # NVMe port to all others. Required, except with Cilium or `networkPolicy.clientNetworks`.
  allowedNetworks: []
  # Priority class of the gateways.
  priorityClassName: system-cluster-critical
  # Resources of each gateway.
  resources:
    requests: { cpu: 250m, memory: 256Mi }
  # Nodes that may run gateways.
  nodeSelector: {}
  # Tolerations of the gateways. Empty: those of the metaservers.
  tolerations: []

dashboard:
  ingress:
    # The host name of an Ingress for the dashboard and the REST API of a strict cluster. Empty: no Ingress.
    host: ""
    # Its IngressClass. Empty: the cluster's default.
    className: ""
    # The Secret with the certificate for that host. Empty: the controller's default certificate.
    tlsSecret: ""
    # Further annotations. The controller must reach the metaservers by HTTPS.
    annotations: {}

monitoring:
  # Further labels of the PodMonitor and the PrometheusRule, by which your Prometheus selects them.
  labels: {}
  # The `job` label that the PodMonitor sets and the alerts match. Empty: `curve/NAMESPACE/RELEASE`.
  job: ""
  podMonitor:
    # Create a PodMonitor for the metaservers, chunkservers, workers and gateways, and for the agents
    # and share servers if they have a metrics port. It needs the Prometheus Operator; see
    # docs/guides/monitoring.md.
    enabled: false
    # Time between scrapes, from `1s` to `30s`. The alerts do not allow a longer one.
    interval: 30s
  prometheusRule:
    # Create a PrometheusRule with the alerts of `files/alerts.yaml`.
    enabled: false
    # Names of alerts to leave out.
    disabledAlerts: []
  grafanaDashboard:
    # Create a ConfigMap with the dashboard `files/grafana-dashboard.json`.
    enabled: false
    # The labels by which Grafana's sidecar selects dashboards. Empty: `grafana_dashboard: "1"`.
    labels: {}

seccomp:
  # The runtimes' default profiles forbid io_uring, so with no profile here the servers run
  # Unconfined. To confine them, copy the chart's `files/seccomp-io-uring.json` to
  # `/var/lib/kubelet/seccomp/curve/` on each node, and set `curve/seccomp-io-uring.json`.
  localhostProfile: ""

# The StorageClasses to create. Each has `name`, `default`, `fsType`, `reclaimPolicy` and
# `parameters` (docs/reference/csi.md#storageclass-parameters), such as `{project: shop}`. A new class without
# parameters gets `trimInterval: 24h`, which only `nodiscard` mounts use.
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
