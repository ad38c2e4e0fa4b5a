# A snapshot of the claim "data" that is also backed up. It is ready when the backup is complete.
# The chart creates the class if backups.url is set (docs/guides/kubernetes-using.md, Backups).
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshot
metadata:
  name: data-monday
spec:
  volumeSnapshotClassName: curve-backup
  source:
    persistentVolumeClaimName: data
