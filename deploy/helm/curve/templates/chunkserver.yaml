{{- $name := include "curve.name" . -}}
{{- include "curve.checkZones" . -}}
{{- $besideClients := ne "false" (toString .Values.chunkserver.besideClients) -}}
{{- $filesVolume := eq .Values.chunkserver.volumeMode "Block" | ternary "log" "data" -}}
{{- $preallocation := .Values.chunkserver.preallocation | default "background" -}}
{{- $sharesDisks := ne (include "curve.storesPerDisk" .) "1" -}}
{{- if and $sharesDisks (include "curve.sharedNodes" .) -}}
{{- fail "chunkserver.storesPerDisk is above 1, which needs a node for each replica, but this release lets replicas share a node. Set it to 1, or add nodes and set allowSharedNodes to false." -}}
{{- end -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-chunkserver
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "curve.labels" . | nindent 4 }}
spec:
  clusterIP: None
  selector:
    app.kubernetes.io/instance: {{ .Release.Name }}
    app.kubernetes.io/component: chunkserver
  ports:
    - { name: http, port: 7601 }
{{- $sets := list }}
{{- range .Values.zones }}
{{- $set := printf "%s-chunkserver%s" $name (include "curve.zoneSuffix" .) }}
{{- $sets = append $sets (merge (dict "set" $set) .) }}
{{- $auto := include "curve.autoNodes" (dict "root" $ "zone" .) | default "{}" | fromJson }}
{{- if $auto }}
{{- $sets = append $sets (dict "set" $auto.name "name" .name "nodeSelector" $auto.labels "isAuto" true) }}
{{- else if dig "spec" "replicas" 0 (lookup "apps/v1" "StatefulSet" $.Release.Namespace (print $set "-auto")) }}
{{- fail (printf "chunkserver.autoNodeSelector is empty, which would stop the chunkservers of %s-auto. To add no further ones, give a label that only their nodes have." $set) }}
{{- end }}
{{- end }}
{{- range $sets }}
{{- $selector := dict "root" $ "component" "chunkserver" "zone" . }}
{{- $set := .set }}
{{- $existing := lookup "apps/v1" "StatefulSet" $.Release.Namespace $set }}
{{- if and .isAuto (not $existing) }}
{{- /* A new StatefulSet has one replica until the operator scales it, and deletes the other Pods that it adopts. */}}
{{- $second := lookup "v1" "Pod" $.Release.Namespace (print $set "-1") }}
{{- if and $second (not (dig "metadata" "ownerReferences" list $second)) }}
{{- fail (printf "Creating the StatefulSet %s again would restart its chunkservers together, and stop I/O meanwhile. Nothing was changed. When the volumes' users can wait, run this, and repeat the command: kubectl -n %s delete pods -l curve.storage/auto,app.kubernetes.io/instance=%s" $set $.Release.Namespace $.Release.Name) }}
{{- end }}
{{- end }}
{{- $claims := dict "root" $ "component" "chunkserver" "existing" $existing }}
{{- $onHost := include "curve.hasHostDirectories" $claims }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $set }}
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "curve.labels" $ | nindent 4 }}
  annotations:
    curve.storage/values-digest: {{ include "curve.valuesDigest" $ | quote }}
    curve.storage/data-bytes: {{ include "curve.dataBytes" $ | quote }}
    curve.storage/claim-size: {{ $.Values.chunkserver.storage | quote }}
spec:
  serviceName: {{ $name }}-chunkserver
  {{- if not .isAuto }}
  replicas: {{ include "curve.zoneReplicas" (dict "root" $ "zone" .) }}
  {{- end }}
  podManagementPolicy: Parallel
  # The operator restarts the Pods, each after all replicas have caught up.
  updateStrategy: { type: OnDelete, rollingUpdate: null }
  selector:
    matchLabels:
      {{- include "curve.zoneSelector" $selector | nindent 6 }}
      {{- if .isAuto }}
      curve.storage/auto: "true"
      {{- end }}
  template:
    metadata:
      annotations:
        kubectl.kubernetes.io/default-container: chunkserver
        curve.storage/data-bytes: {{ include "curve.dataBytes" $ | quote }}   # A store grows at a restart.
      labels:
        {{- include "curve.labels" $ | nindent 8 }}
        app.kubernetes.io/component: chunkserver
        curve.storage/zone: {{ .name }}
        {{- if .isAuto }}
        curve.storage/auto: "true"
        {{- end }}
    spec:
      {{- if .isAuto }}
      schedulingGates: [{ name: curve.storage/place }]   # The operator chooses a node without a store.
      {{- end }}
      automountServiceAccountToken: false
      {{- with $.Values.chunkserver.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      securityContext:
        {{- if $besideClients }}
        runAsUser: 0    # with two privileges, which only root can be given
        runAsGroup: 7100
        fsGroup: 7100
        {{- else }}
        {{- include "curve.user" $ | nindent 8 }}
        {{- end }}
        {{- if $onHost }}
        seLinuxOptions: { type: spc_t }   # Runtimes do not relabel a host directory.
        {{- end }}
        seccompProfile: {{- include "curve.seccomp" $ | nindent 10 }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/instance: {{ $.Release.Name }}
              app.kubernetes.io/component: chunkserver
              curve.storage/zone: {{ .name }}
      affinity:
        {{- include "curve.nodeAffinity" (dict "root" $ "role" "servers") | nindent 8 }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/instance: {{ $.Release.Name }}
                    app.kubernetes.io/component: chunkserver
      {{- $nodeSelector := merge (dict) (default dict .nodeSelector) $.Values.chunkserver.nodeSelector }}
      {{- include "curve.scheduling" (dict "priorityClassName" $.Values.chunkserver.priorityClassName "nodeSelector" $nodeSelector "tolerations" $.Values.chunkserver.tolerations) | nindent 6 }}
      {{- include "curve.imagePullSecrets" $ | nindent 6 }}
      {{- /* Many local classes apply no fsGroup, and besideClients may have changed the user. */}}
      {{- include "curve.ownDirectory" (dict "root" $ "user" (empty $besideClients | ternary 7100 0) "volume" $filesVolume "resources" (include "curve.chunkserverResources" $) "mayFail" (not $onHost)) | nindent 6 }}
      containers:
        - name: chunkserver
          {{- include "curve.ownContainer" $ | nindent 10 }}
          command: ["sh", "/etc/curve/config/chunkserver.sh"]
          env:
            - name: POD_IP
              valueFrom: { fieldRef: { fieldPath: status.podIP } }
            - name: NODE_NAME
              valueFrom: { fieldRef: { fieldPath: spec.nodeName } }
            - { name: POD_RELEASE, value: {{ printf "%s/%s" $.Release.Namespace $.Release.Name | quote }} }
            - { name: KEYRING_FILE, value: /etc/curve/keyring/keyring }
            - { name: ZONE, value: {{ .name | quote }} }
            # An empty disk is a new store; what was a store once is never made again. (Here, and not in the
            # ConfigMap: a pod of an earlier version that restarts would not know it.)
            - { name: CURVE_FORMAT_ONCE, value: "true" }
            {{- include "curve.pollEnv" $ | nindent 12 }}
            - { name: FORMAT_PERMIT, value: /etc/curve/permit/may-format }
            {{- if $sharesDisks }}
            - { name: CURVE_SHARED_DISK, value: node }
            {{- end }}
            {{- with include "curve.checksumCacheBytes" $ }}
            - { name: CHECKSUM_CACHE_BYTES, value: {{ quote . }} }
            {{- end }}
            {{- if and (ne $preallocation "background") (ne $.Values.chunkserver.volumeMode "Block") }}
            - { name: CURVE_PREALLOCATION, value: {{ $preallocation }} }
            {{- end }}
            {{- with $.Values.chunkserver.diskClass }}
            - { name: CURVE_DISK_CLASS, value: {{ quote . }} }
            {{- end }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
              {{- if $besideClients }}
              # mlockall; PR_SET_IO_FLUSHER, and to be spared when memory is short
              add: [IPC_LOCK, SYS_RESOURCE]
              {{- end }}
          ports:
            - { name: data, containerPort: 7401 }
            - { name: admin, containerPort: 7501 }
            - { name: http, containerPort: 7601 }
          startupProbe:   # It tells the operator that the claim holds a store, and never gives up.
            httpGet: { path: /healthz, port: http }
            periodSeconds: 2
            failureThreshold: 1000000
          readinessProbe:
            # Not while replicas are filled there. Nobody needs a Service to reach one that is not ready.
            httpGet: { path: /readyz, port: http }
            periodSeconds: 5
            successThreshold: 2
          resources: {{- include "curve.chunkserverResources" $ | nindent 12 }}
          volumeMounts:
            - { name: {{ $filesVolume }}, mountPath: /data }
            - { name: run, mountPath: /run/curve }
            - { name: config, mountPath: /etc/curve/config, readOnly: true }
            - { name: keyring, mountPath: /etc/curve/keyring, readOnly: true }
            - { name: permit, mountPath: /etc/curve/permit, readOnly: true }
          {{- if eq $.Values.chunkserver.volumeMode "Block" }}
          volumeDevices:
            - { name: data, devicePath: /dev/curve-data }
          {{- end }}
      volumes:
        - name: permit
          downwardAPI:
            items:
              - { path: may-format, fieldRef: { fieldPath: "metadata.annotations['curve.storage/may-format']" } }
        - { name: run, emptyDir: { medium: Memory } }
        - { name: config, configMap: { name: {{ $name }}-config } }
        {{- include "curve.keyringVolume" $ | nindent 8 }}
  volumeClaimTemplates:
    {{- include "curve.claim" (merge (dict "name" "data" "sizeKey" "storage" "mode" $.Values.chunkserver.volumeMode) $claims) | nindent 4 }}
    {{- if eq $.Values.chunkserver.volumeMode "Block" }}
    {{- include "curve.claim" (merge (dict "name" "log" "sizeKey" "logStorage") $claims) | nindent 4 }}
    {{- end }}
{{- end }}
