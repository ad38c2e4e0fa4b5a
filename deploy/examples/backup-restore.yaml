# A claim from a backup, in a cluster that has nothing but the bucket. Pods can use it at once, while
# its data loads. Set the snapshotHandle and the namespace.
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshotContent
metadata:
  name: data-monday
spec:
  driver: csi.curve.storage
  deletionPolicy: Retain   # With Delete, deleting the VolumeSnapshot deletes the backup.
  source:
    # The repository's URL, "#", and a name that `curve backup list` shows.
    snapshotHandle: s3://BUCKET/PREFIX#VOLUME@NAME
  volumeSnapshotRef:
    name: data-monday
    namespace: default
---
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshot
metadata:
  name: data-monday
spec:
  source:
    volumeSnapshotContentName: data-monday
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data
spec:
  accessModes: [ReadWriteOnce]
  storageClassName: curve   # It must have the file system of the original.
  dataSource:
    apiGroup: snapshot.storage.k8s.io
    kind: VolumeSnapshot
    name: data-monday
  resources:
    requests:
      storage: 10Gi   # At least the size of the original.
