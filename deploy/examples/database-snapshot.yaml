# A snapshot of the running database of database.yaml, and a second database that starts from it on a
# larger volume. The copy recovers as after a power cut, and changes to it do not reach the original.
# The cluster needs the snapshot CRDs and the snapshot controller (docs/guides/kubernetes-using.md).
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshot
metadata:
  name: postgres-before-migration
spec:
  volumeSnapshotClassName: curve
  source:
    persistentVolumeClaimName: data-postgres-0
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: postgres-copy
spec:
  accessModes: [ReadWriteOncePod]
  storageClassName: curve-xfs
  # To copy the claim as it is now, without a snapshot:
  #   dataSource: { kind: PersistentVolumeClaim, name: data-postgres-0 }
  dataSource:
    apiGroup: snapshot.storage.k8s.io
    kind: VolumeSnapshot
    name: postgres-before-migration
  resources:
    requests:
      storage: 60Gi
---
apiVersion: v1
kind: Pod
metadata:
  name: postgres-copy
spec:
  securityContext: { fsGroup: 999, fsGroupChangePolicy: OnRootMismatch }
  containers:
    - name: postgres
      image: docker.io/library/postgres:17
      env:
        - { name: PGDATA, value: /var/lib/postgresql/data/pgdata }
      volumeMounts:
        - { name: data, mountPath: /var/lib/postgresql/data }
  volumes:
    - name: data
      persistentVolumeClaim: { claimName: postgres-copy }
