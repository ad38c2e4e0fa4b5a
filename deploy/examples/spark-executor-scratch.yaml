# Spark's shuffle on claims that grow by themselves (StorageClass curve-scratch) and outlive their
# executors. The driver creates one claim for each executor. When an executor dies, the driver gives
# its claim to the next one, on any node, and that executor finds the shuffle files and serves them
# again. The claims are deleted with the driver's Pod.
#
#   kubectl apply -f spark-executor-scratch.yaml       # the Job submits one of Spark's examples
#   kubectl get pods,pvc --watch
#   kubectl delete pod NAME-exec-1                     # a later executor mounts NAME-exec-1-pvc-0
#   kubectl delete pod -l spark-role=driver            # at the end; this deletes the claims
apiVersion: v1
kind: ServiceAccount
metadata:
  name: spark
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: spark
rules:
  # The driver creates claims, lists them to find one that is free, and deletes them at the end.
  - apiGroups: [""]
    resources: [pods, services, configmaps, persistentvolumeclaims]
    verbs: [create, get, list, watch, update, patch, delete, deletecollection]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: spark
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: spark }
subjects:
  - { kind: ServiceAccount, name: spark }
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: spark-scratch
data:
  spark.properties: |
    spark.kubernetes.container.image docker.io/apache/spark:4.0.1
    spark.kubernetes.authenticate.driver.serviceAccountName spark
    spark.kubernetes.executor.podTemplateFile /etc/spark-scratch/executor.yaml
    spark.executor.instances 2

    # A volume whose name begins with spark-local-dir- holds Spark's shuffle and spill files.
    # sizeLimit is only the first size. A fifth of it must take what is written in ten seconds.
    spark.kubernetes.executor.volumes.persistentVolumeClaim.spark-local-dir-1.options.claimName OnDemand
    spark.kubernetes.executor.volumes.persistentVolumeClaim.spark-local-dir-1.options.storageClass curve-scratch
    spark.kubernetes.executor.volumes.persistentVolumeClaim.spark-local-dir-1.options.sizeLimit 20Gi
    spark.kubernetes.executor.volumes.persistentVolumeClaim.spark-local-dir-1.mount.readOnly false
    # The recovery plugin searches from two levels above this path, so keep its shape.
    spark.kubernetes.executor.volumes.persistentVolumeClaim.spark-local-dir-1.mount.path /data/spark-x/executor-x

    # The claims belong to the driver, which waits for a free one instead of creating more.
    spark.kubernetes.driver.ownPersistentVolumeClaim true
    spark.kubernetes.driver.reusePersistentVolumeClaim true
    spark.kubernetes.driver.waitToReusePersistentVolumeClaim true
    # Spark reuses only a claim that is older than this timeout, which is ten minutes by default.
    spark.kubernetes.allocation.executor.timeout 60s
    # A new executor registers the shuffle files that it finds on its claim.
    spark.shuffle.sort.io.plugin.class org.apache.spark.shuffle.KubernetesLocalDiskShuffleDataIO
  executor.yaml: |
    apiVersion: v1
    kind: Pod
    spec:
      securityContext:
        fsGroup: 185   # the image runs as this user, and a new file system belongs to root
        fsGroupChangePolicy: OnRootMismatch
      containers:
        - name: spark-kubernetes-executor
---
apiVersion: batch/v1
kind: Job
metadata:
  name: spark-submit
spec:
  backoffLimit: 0
  template:
    spec:
      serviceAccountName: spark
      restartPolicy: Never
      containers:
        - name: submit
          image: docker.io/apache/spark:4.0.1
          env:
            - name: NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
          command:
            - /opt/spark/bin/spark-submit
            - --master=k8s://https://kubernetes.default.svc
            - --deploy-mode=cluster
            - --properties-file=/etc/spark-scratch/spark.properties
            - --conf=spark.kubernetes.namespace=$(NAMESPACE)
            - --class=org.apache.spark.examples.GroupByTest
            - local:///opt/spark/examples/jars/spark-examples_2.13-4.0.1.jar
            - "32"      # mappers
            - "10000"   # pairs from each
            - "1000"    # bytes in a value
            - "32"      # reducers
          volumeMounts:
            - { name: settings, mountPath: /etc/spark-scratch }
      volumes:
        - name: settings
          configMap: { name: spark-scratch }
