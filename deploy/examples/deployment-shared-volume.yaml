# One file system in all Pods of a Deployment, on as many nodes as they run on. Each Pod writes to a
# directory of its own, /work, and can read the directories of all Pods below /all. A new Pod needs
# no new volume and no copy of any data:
#   kubectl scale deployment workers --replicas=10
# A directory is named after its Pod and outlives it, so the application removes those that it no
# longer needs. The nodes need the kernel's NFS client (docs/guides/shares.md).
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: workspace
spec:
  accessModes: [ReadWriteMany]
  storageClassName: curve
  resources:
    requests:
      storage: 10Gi
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: workers
spec:
  replicas: 2
  selector:
    matchLabels: { app: workers }
  template:
    metadata:
      labels: { app: workers }
    spec:
      securityContext:
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        # Otherwise the kubelet visits every file of the volume whenever a Pod starts.
        fsGroupChangePolicy: OnRootMismatch
      containers:
        - name: worker
          image: docker.io/library/busybox:1.37
          command: [sh, -c, "trap exit TERM; while date >> /work/log; do wc -l /all/*/log; sleep 10 & wait; done"]
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
          volumeMounts:
            - { name: workspace, mountPath: /work, subPathExpr: "$(POD_NAME)" }
            - { name: workspace, mountPath: /all, readOnly: true }
      volumes:
        - name: workspace
          persistentVolumeClaim:
            claimName: workspace
