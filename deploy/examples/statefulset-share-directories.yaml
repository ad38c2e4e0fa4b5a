# Many small claims on one volume. Each claim of this StorageClass is a directory of the share
# `homes`, which the first claim creates. A quota holds the directory to the size of its claim, and
# a Pod sees only its own directory. The share stays when its last claim is deleted. The nodes need
# the kernel's NFS client and XFS quotas (docs/guides/shares.md).
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: curve-homes
provisioner: csi.curve.storage
allowVolumeExpansion: true
parameters:
  share: homes
  shareSize: 10GiB
  onDelete: delete   # With `keep`, the files of a deleted claim stay in the share.
  enforceSize: "true"
---
apiVersion: v1
kind: Service
metadata:
  name: notebook
spec:
  clusterIP: None
  selector: { app: notebook }
  ports:
    - { name: http, port: 8080 }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: notebook
spec:
  serviceName: notebook
  replicas: 3
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app: notebook }
  template:
    metadata:
      labels: { app: notebook }
    spec:
      securityContext:
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
      containers:
        - name: notebook
          image: docker.io/library/busybox:1.37
          command: [sh, -c, "date >> /home/started; exec httpd -f -p 8080 -h /home"]
          volumeMounts:
            - { name: home, mountPath: /home }
  volumeClaimTemplates:
    - metadata:
        name: home
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: curve-homes
        resources:
          requests:
            storage: 100Mi
