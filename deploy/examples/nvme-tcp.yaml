# A claim that the node's kernel attaches over NVMe/TCP, so that no process of Curve on that node
# handles its I/O. The chart needs its gateways, and the nodes need the kernel module
# nvme-tcp (docs/guides/kubernetes-using.md).
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: curve-nvme
provisioner: csi.curve.storage
allowVolumeExpansion: true
parameters:
  transport: nvme-tcp
  csi.storage.k8s.io/fstype: xfs
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: journal
spec:
  accessModes: [ReadWriteOnce]
  storageClassName: curve-nvme
  resources:
    requests:
      storage: 1Gi
---
apiVersion: v1
kind: Pod
metadata:
  name: journal
spec:
  terminationGracePeriodSeconds: 5
  containers:
    - name: journal
      image: docker.io/library/busybox:1.37
      command: [sh, -c, "while date >> /data/journal; do sleep 10; done"]
      volumeMounts:
        - { name: data, mountPath: /data }
  volumes:
    - name: data
      persistentVolumeClaim: { claimName: journal }
