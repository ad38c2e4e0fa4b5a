{{- $name := include "curve.name" . -}}
{{- $existing := lookup "apps/v1" "StatefulSet" .Release.Namespace (printf "%s-metaserver" $name) -}}
{{- $claims := dict "root" . "component" "metaserver" "existing" $existing -}}
{{- $onHost := include "curve.hasHostDirectories" $claims -}}
{{- $sharedNodes := include "curve.sharedNodes" . -}}
{{- range $i := until (int .Values.metaserver.replicas) }}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-metaserver-{{ $i }}
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "curve.labels" $ | nindent 4 }}
spec:
  publishNotReadyAddresses: true
  selector:
    statefulset.kubernetes.io/pod-name: {{ $name }}-metaserver-{{ $i }}
  ports:
    - { name: grpc, port: 7101 }
    - { name: peer, port: 7201 }
    - { name: http, port: 7301 }
---
{{- end }}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-metaserver
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "curve.labels" . | nindent 4 }}
spec:
  clusterIP: None
  selector:
    app.kubernetes.io/instance: {{ .Release.Name }}
    app.kubernetes.io/component: metaserver
  ports:
    - { name: http, port: 7301 }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}-metaserver
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "curve.labels" . | nindent 4 }}
  annotations:
    curve.storage/values-digest: {{ include "curve.valuesDigest" . | quote }}
    curve.storage/shared-nodes: {{ $sharedNodes | quote }}
spec:
  serviceName: {{ $name }}-metaserver
  replicas: {{ int .Values.metaserver.replicas }}
  podManagementPolicy: Parallel
  # The operator restarts the Pods, each after all replicas have caught up.
  updateStrategy: { type: OnDelete, rollingUpdate: null }
  selector:
    matchLabels:
      app.kubernetes.io/instance: {{ .Release.Name }}
      app.kubernetes.io/component: metaserver
  template:
    metadata:
      annotations: { kubectl.kubernetes.io/default-container: metaserver }
      labels:
        {{- include "curve.labels" . | nindent 8 }}
        app.kubernetes.io/component: metaserver
    spec:
      serviceAccountName: {{ $name }}-metaserver
      {{- with .Values.metaserver.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      securityContext:
        {{- include "curve.user" . | nindent 8 }}
        {{- if $onHost }}
        seLinuxOptions: { type: spc_t }   # Runtimes do not relabel a host directory.
        {{- end }}
        seccompProfile: {{- include "curve.seccomp" . | nindent 10 }}
      affinity:
        {{- include "curve.nodeAffinity" (dict "root" $ "role" "servers") | nindent 8 }}
        podAntiAffinity:
          {{- $siblings := dict "app.kubernetes.io/instance" .Release.Name "app.kubernetes.io/component" "metaserver" }}
          {{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" $siblings) }}
          {{- if not $sharedNodes }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - {{ toJson $term }}
          {{- end }}
          {{- $zoneKeys := include "curve.zoneKeys" . | fromJsonArray }}
          # Zones are only preferred, which outweighs the size and load of nodes. A requirement would strand
          # metaservers whose disks share a zone, and prevent a replacement while a zone is lost.
          preferredDuringSchedulingIgnoredDuringExecution:
            {{- range empty $sharedNodes | ternary $zoneKeys (append $zoneKeys "kubernetes.io/hostname") }}
            - { weight: 100, podAffinityTerm: {{ merge (dict "topologyKey" .) $term | toJson }} }
            {{- end }}
      topologySpreadConstraints:   # This one also prefers the nodes of a zone to those of none.
        {{- range $zoneKeys }}
        - { topologyKey: {{ quote . }}, maxSkew: 1, whenUnsatisfiable: ScheduleAnyway, labelSelector: {{ toJson $term.labelSelector }} }
        {{- end }}
      {{- include "curve.scheduling" .Values.metaserver | nindent 6 }}
      {{- include "curve.imagePullSecrets" . | nindent 6 }}
      {{- if $onHost }}
      {{- include "curve.ownDirectory" (dict "root" . "user" 7100 "volume" "data" "resources" (include "curve.serverResources" (dict "root" . "resources" .Values.metaserver.resources))) | nindent 6 }}
      {{- end }}
      containers:
        - name: metaserver
          {{- include "curve.ownContainer" . | nindent 10 }}
          command: ["sh", "/etc/curve/config/metaserver.sh"]
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: POD_IP
              valueFrom: { fieldRef: { fieldPath: status.podIP } }
            - { name: POD_RELEASE, value: {{ printf "%s/%s" .Release.Namespace .Release.Name | quote }} }
            - { name: FOUNDING_RECORD, value: /etc/curve/founding/founders }
            - { name: FORMAT_PERMIT, value: /etc/curve/permit/may-format }
            - { name: KEYRING_FILE, value: /etc/curve/keyring/keyring }
            - name: CURVE_TLS_NAMES
              value: {{ $name }}-metaserver.{{ .Release.Namespace }}.svc,$(POD_NAME).{{ .Release.Namespace }}.svc
                {{- if .Values.dashboard.ingress.host }},{{ $name }}-dashboard.{{ .Release.Namespace }}.svc{{ end }}
            - { name: CURVE_KUBERNETES_AUDIENCE, value: {{ include "curve.audience" . | quote }} }
            - { name: CURVE_KUBERNETES_ACCOUNTS, value: {{ include "curve.accountRoles" . | quote }} }
            {{- if .Values.workers.enabled }}
            - { name: CURVE_START_WORKER, value: "false" }
            {{- else }}
            - { name: TMPDIR, value: /run/curve }   # The worker that it starts needs one.
            {{- end }}
            # For people: kubectl exec ... -- curve status
            - { name: CURVE_METASERVERS, value: "127.0.0.1:7101" }
            - { name: CURVE_SECRET_FILE, value: /run/curve/secret }
            - { name: OPERATOR_FINDINGS_FILE, value: /etc/curve/findings/note }
            - { name: XDG_STATE_HOME, value: /run/curve/state }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          ports:
            - { name: grpc, containerPort: 7101 }
            - { name: peer, containerPort: 7201 }
            - { name: http, containerPort: 7301 }
          # An empty metaserver may wait for the others without limit. It opens `http` meanwhile, and closes it again.
          startupProbe:
            tcpSocket: { port: grpc }
            periodSeconds: 2
            failureThreshold: 1000000
          livenessProbe:
            tcpSocket: { port: http }
          readinessProbe:
            httpGet: { path: /healthz, port: http }
            periodSeconds: 5
          resources: {{- include "curve.serverResources" (dict "root" . "resources" .Values.metaserver.resources) | nindent 12 }}
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: run, mountPath: /run/curve }
            - { name: config, mountPath: /etc/curve/config, readOnly: true }
            - { name: keyring, mountPath: /etc/curve/keyring, readOnly: true }
            - { name: founding, mountPath: /etc/curve/founding, readOnly: true }
            - { name: findings, mountPath: /etc/curve/findings, readOnly: true }
            - { name: permit, mountPath: /etc/curve/permit, readOnly: true }
      volumes:
        - name: permit
          downwardAPI:
            items:
              - { path: may-format, fieldRef: { fieldPath: "metadata.annotations['curve.storage/may-format']" } }
        - name: findings   # For `curve health` without a leader (kube_operator/telling.py).
          downwardAPI:
            items:
              - { path: note, fieldRef: { fieldPath: "metadata.annotations['curve.storage/findings']" } }
        - { name: founding, configMap: { name: {{ $name }}-founding, optional: true } }
        - { name: run, emptyDir: { medium: Memory } }
        - { name: config, configMap: { name: {{ $name }}-config } }
        {{- include "curve.keyringVolume" $ | nindent 8 }}
  volumeClaimTemplates:
    {{- include "curve.claim" (merge (dict "name" "data" "sizeKey" "storage") $claims) | nindent 4 }}
