{{- $name := include "curve.name" . -}}
{{- $backups := .Values.backups -}}
{{- if and $backups.url (include "curve.createsClass" (dict "root" . "api" "snapshot.storage.k8s.io/v1/VolumeSnapshotClass")) }}
{{- if eq $backups.className (include "curve.snapshots" . | fromYaml).className }}
{{- fail "backups.className and snapshots.className must differ" }}
{{- end }}
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshotClass
metadata:
  name: {{ $backups.className | quote }}
  labels: {{- include "curve.labels" . | nindent 4 }}
driver: {{ .Values.csi.driverName }}
deletionPolicy: {{ $backups.deletionPolicy }}
parameters:
  backupTo: {{ $backups.url | quote }}
  {{- with $backups.publicKey }}
  backupPublicKey: {{ quote . }}
  {{- end }}
  {{- with $backups.rate }}
  backupRate: {{ quote . }}
  {{- end }}
{{- end }}
{{- $secrets := dict }}
{{- range $backups.classSecrets }}
{{- $namespace := contains "/" . | ternary (dir .) $.Release.Namespace }}
{{- $_ := set $secrets $namespace (append (get $secrets $namespace | default list) (base .)) }}
{{- end }}
{{- $role := printf "%s-%s-csi-secrets" .Release.Namespace $name }}
{{- range $namespace, $names := $secrets }}
---
# The provisioner and the snapshotter pass the Secret that a class names to the driver.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $role }}
  namespace: {{ quote $namespace }}
  labels: {{- include "curve.labels" $ | nindent 4 }}
rules:
  - { apiGroups: [""], resources: [secrets], resourceNames: {{ toJson $names }}, verbs: [get] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $role }}
  namespace: {{ quote $namespace }}
  labels: {{- include "curve.labels" $ | nindent 4 }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $role }} }
subjects:
  - { kind: ServiceAccount, name: {{ $name }}-csi-controller, namespace: {{ $.Release.Namespace }} }
{{- end }}
