# Each claim of this class begins as a writable copy of an image, which loads while Pods use it.
# This image holds an ext4 without a partition table, as `mkfs.ext4 -d DIRECTORY FILE SIZE` creates
# it. For the disk of a virtual machine, give the claim volumeMode: Block.
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: curve-dataset
provisioner: csi.curve.storage
allowVolumeExpansion: true
parameters:
  csi.storage.k8s.io/fstype: ext4
  sourceImage: s3://BUCKET/dataset.qcow2
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: dataset
spec:
  accessModes: [ReadWriteOnce]
  storageClassName: curve-dataset
  resources:
    requests:
      storage: 10Gi
