{{- $name := include "curve.name" . -}}
{{- $security := .Values.security -}}
{{- $backups := .Values.backups -}}
{{- if has .Values.existingSecret (list (print $name "-keyring") (print $name "-clients")) }}
{{- fail (printf "The operator writes the Secret %s. Copy yours to another name, and give that as existingSecret." .Values.existingSecret) }}
{{- end -}}
{{- $secrets := list .Values.existingSecret $security.caSecret }}
{{- range .Values.repositories }}{{ $secrets = append $secrets .secret }}{{ end }}
{{- range .Values.policies }}
{{- if ne 1 (list .at .cron .every | compact | len) }}
{{- fail (printf "The policy %s needs exactly one of at, cron and every." .name) }}
{{- else if eq (empty .all) (list .pools .namespaces .labels | compact | empty) }}
{{- fail (printf "The policy %s needs either `all: true`, or some of pools, namespaces and labels." .name) }}
{{- end }}
{{- end }}
{{- $failover := ne "false" (toString .Values.operator.nodeFailover) }}
{{- $replacesPods := .Values.operator.replacePods }}
{{- if not (kindIs "bool" $replacesPods) }}{{ $replacesPods = $failover }}{{ end }}
# Keeps the keyring, provisions host directories, lets the cluster form once, restarts the servers
# after an upgrade, guards drains and releases the Pods of dead nodes (kube_operator).
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}-operator
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "curve.labels" . | nindent 4 }}
spec:
  replicas: 1
  # The new operator stops the old one before it acts (kube_operator/predecessors.py).
  strategy: { type: RollingUpdate, rollingUpdate: { maxSurge: 1, maxUnavailable: 0 } }
  progressDeadlineSeconds: 86400   # It is ready only when the last server has restarted.
  selector:
    matchLabels:
      app.kubernetes.io/instance: {{ .Release.Name }}
      app.kubernetes.io/component: operator
  template:
    metadata:
      labels:
        {{- include "curve.labels" . | nindent 8 }}
        app.kubernetes.io/component: operator
    spec:
      serviceAccountName: {{ $name }}-operator
      securityContext:
        {{- include "curve.user" . | nindent 8 }}
        fsGroupChangePolicy: OnRootMismatch   # A repository on a volume has many files.
        seccompProfile: { type: RuntimeDefault }
      {{- include "curve.operatorScheduling" (dict "root" . "priorityClassName" .Values.operator.priorityClassName) | nindent 6 }}
      {{- include "curve.imagePullSecrets" . | nindent 6 }}
      containers:
        - name: operator
          {{- include "curve.ownContainer" . | nindent 10 }}
          command: [curve-operator, run]
          args:
            - --namespace={{ .Release.Namespace }}
            - --release={{ .Release.Name }}
            - --values-digest={{ include "curve.valuesDigest" . }}
            - --statefulsets={{ len .Values.zones | mul (.Values.chunkserver.autoNodeSelector | empty | ternary 1 2) | add1 }}
            - --record={{ $name }}-founding
            - --secret={{ .Values.existingSecret }}
            {{- if .Values.createSecret }}
            - --create-secret
            {{- end }}
            - --keyring-secret={{ $name }}-keyring
            - --clients-secret={{ $name }}-clients
            {{- if kindIs "bool" $security.strict }}
            - {{ $security.strict | ternary "--strict" "--no-strict" }}
            {{- end }}
            {{- if kindIs "bool" $security.dataTls }}
            - {{ $security.dataTls | ternary "--data-tls" "--no-data-tls" }}
            {{- end }}
            {{- if $security.force }}
            - --force
            {{- end }}
            - --ca-secret={{ $security.caSecret }}
            - --secret-rotation={{ int $security.secretRotation }}
            - --ca-rotation={{ int $security.caRotation }}
            - --driver-name={{ .Values.csi.driverName }}
            {{- with .Values.hostDirectory }}
            - --host-class={{ include "curve.hostClass" $ }}
            - {{ printf "--host-directory=%s" (clean .) | quote }}
            {{- end }}
            {{- if not (include "curve.usesHostDirectory" (dict "root" . "component" "chunkserver")) }}
            - {{ printf "--claim-size=%s" (toString .Values.chunkserver.storage) | quote }}
            {{- end }}
            {{- if $failover }}
            - --node-failover
            {{- end }}
            {{- if $replacesPods }}
            - --replace-pods
            {{- end }}
            {{- range .Values.zones }}
            {{- with include "curve.autoNodes" (dict "root" $ "zone" .) }}
            - {{ printf "--auto-stores=%s" . | quote }}
            {{- end }}
            {{- end }}
            {{- $operator := .Values.operator }}
            {{- if and $operator.replaceNodes (not (include "curve.recovery" .)) }}
            - --replace-after-seconds={{ $operator.replaceAfterSeconds | int }}
            {{- end }}
            {{- range $flag, $entries := dict "repository" .Values.repositories "policy" .Values.policies }}
            {{- $seen := dict }}
            {{- range $entries }}
            {{- if hasKey $seen .name }}{{ fail (printf "The values declare the %s %s twice." $flag .name) }}{{ end }}
            {{- $_ := set $seen .name true }}
            - {{ printf "--%s=%s" $flag (toJson .) | replace "$" "$$" | quote }}
            {{- end }}
            {{- end }}
            - --metaserver-ids=$(OPERATOR_METASERVER_IDS)
            {{- include "curve.checkFlags" . | nindent 12 }}
            - --budget={{ $name }}-servers
            {{- with $operator.guardResources }}
            - {{ print "--guard-resources=" (toJson .) | quote }}
            {{- end }}
            {{- with include "curve.uninstallGuard" . }}
            - --uninstall-guard={{ . }}
            {{- end }}
            - --pod-name=$(POD_NAME)
            - --pod-ip=$(POD_IP)
            - --http-port=7701
            {{- include "curve.metaserverFlags" . | nindent 12 }}
          env:
            - name: POD_IP
              valueFrom: { fieldRef: { fieldPath: status.podIP } }
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            # For `curve-operator replace-node` and `promote`.
            - { name: OPERATOR_DRIVER, value: {{ quote .Values.csi.driverName }} }
            - { name: OPERATOR_NAMESPACE, value: {{ quote .Release.Namespace }} }
            - { name: OPERATOR_RELEASE, value: {{ quote .Release.Name }} }
            - { name: OPERATOR_RECORD, value: {{ $name }}-founding }
            - name: OPERATOR_METASERVER_IDS
              value: {{ range $i := until (int .Values.metaserver.replicas) }} {{ include "curve.metaserverId" (dict "root" $ "i" $i) }}{{ end }}
            # For people: `curve metadata` needs both full access and the backups' repository.
            - { name: CURVE_METASERVERS, value: {{ include "curve.metaservers" . | fromJsonArray | join "," | quote }} }
            - { name: POD_RELEASE, value: {{ printf "%s/%s" .Release.Namespace .Release.Name | quote }} }
            - { name: CURVE_SECRET_FILE, value: /etc/curve/keyring/keyring }
            - { name: OPERATOR_FINDINGS_FILE, value: /etc/curve/findings/note }
            - { name: XDG_STATE_HOME, value: /tmp/state }
          {{- with $backups.envSecret }}
          envFrom:
            - secretRef: { name: {{ quote . }}, optional: true }
          {{- end }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          ports:
            - { name: http, containerPort: 7701 }
          readinessProbe:
            httpGet: { path: /readyz, port: http }
            periodSeconds: 5
          resources: {{- include "curve.operatorResources" . | nindent 12 }}
          volumeMounts:
            - { name: tmp, mountPath: /tmp }
            - { name: findings, mountPath: /etc/curve/findings, readOnly: true }
            - { name: keyring, mountPath: /etc/curve/keyring, readOnly: true }
            {{- range $backups.volumeMounts }}
            - {{ toJson . }}
            {{- end }}
      volumes:
        - { name: tmp, emptyDir: { medium: Memory } }
        - name: findings   # For `curve health` without a leader (kube_operator/telling.py).
          downwardAPI:
            items:
              - { path: note, fieldRef: { fieldPath: "metadata.annotations['curve.storage/findings']" } }
        - { name: keyring, secret: { secretName: {{ $name }}-keyring, defaultMode: 288, optional: true } }
        {{- range $backups.volumes }}
        - {{ toJson . }}
        {{- end }}
---
# The servers' disruption budget and the operator's Lease belong to this object, and so go with it.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-servers
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "curve.labels" . | nindent 4 }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}-operator
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "curve.labels" . | nindent 4 }}
  {{- with $backups.serviceAccountAnnotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}-operator
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "curve.labels" . | nindent 4 }}
rules:
  - { apiGroups: [""], resources: [pods], verbs: [list, create, patch, delete] }
  - { apiGroups: [""], resources: [events], verbs: [list, delete] }   # those of findings that have ended
  - { apiGroups: [""], resources: [bindings], verbs: [create] }
  - { apiGroups: [""], resources: [persistentvolumeclaims], verbs: [get, list, create, patch, delete] }
  - { apiGroups: [policy], resources: [poddisruptionbudgets], verbs: [get, create, patch, delete] }
  - { apiGroups: [""], resources: [configmaps], resourceNames: [{{ $name }}-servers], verbs: [get] }
  - { apiGroups: [coordination.k8s.io], resources: [leases], verbs: [create] }
  - { apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [{{ $name }}-servers], verbs: [get, update] }
  - { apiGroups: [""], resources: [limitranges, resourcequotas], verbs: [list] }
  - { apiGroups: [apps], resources: [statefulsets, replicasets, deployments, daemonsets], verbs: [list] }
  - { apiGroups: [apps], resources: [statefulsets/scale, replicasets/scale], verbs: [get, patch] }
  - { apiGroups: [""], resources: [configmaps, secrets], verbs: [create] }
  # Kubernetes may ask for `delete` from a client that adds owners to an object.
  - { apiGroups: [""], resources: [configmaps], resourceNames: [{{ $name }}-founding], verbs: [get, patch, delete] }
  - { apiGroups: [""], resources: [secrets], resourceNames: {{ $secrets | compact | uniq | toJson }}, verbs: [get] }
  - { apiGroups: [""], resources: [secrets], resourceNames: [{{ $name }}-keyring, {{ $name }}-clients], verbs: [get, update, patch] }
  {{- if .Values.createSecret }}
  - { apiGroups: [""], resources: [secrets], resourceNames: [{{ quote .Values.existingSecret }}], verbs: [patch] }   # for annotations
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}-operator
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "curve.labels" . | nindent 4 }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-operator }
subjects:
  - { kind: ServiceAccount, name: {{ $name }}-operator, namespace: {{ .Release.Namespace }} }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ .Release.Namespace }}-{{ $name }}-operator
  labels: {{- include "curve.labels" . | nindent 4 }}
rules:
  - { apiGroups: [""], resources: [persistentvolumes], verbs: [get, list, create, patch, delete] }
  - { apiGroups: [storage.k8s.io], resources: [storageclasses], verbs: [list] }
  - { apiGroups: [""], resources: [nodes], verbs: [get, list, watch, patch] }
  - { apiGroups: [""], resources: [events], verbs: [create] }
  {{- if $failover }}
  - { apiGroups: [""], resources: [nodes/status], verbs: [patch] }
  - { apiGroups: [coordination.k8s.io], resources: [leases], verbs: [list] }
  - { apiGroups: [storage.k8s.io], resources: [volumeattachments], verbs: [list, delete] }
  {{- end }}
  {{- if or $failover $replacesPods }}
  - { apiGroups: [""], resources: [pods], verbs: [get, list, delete] }
  - { apiGroups: [""], resources: [persistentvolumeclaims], verbs: [get] }
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ .Release.Namespace }}-{{ $name }}-operator
  labels: {{- include "curve.labels" . | nindent 4 }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ .Release.Namespace }}-{{ $name }}-operator }
subjects:
  - { kind: ServiceAccount, name: {{ $name }}-operator, namespace: {{ .Release.Namespace }} }
