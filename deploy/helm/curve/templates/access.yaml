{{- $name := include "curve.name" . -}}
{{- $accounts := list "metaserver" "node" -}}
{{- if .Values.shares.enabled }}{{ $accounts = append $accounts "share-server" }}{{ end -}}
{{- if .Values.gateways.enabled }}{{ $accounts = append $accounts "gateway" }}{{ end -}}
{{- range $accounts }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}-{{ . }}
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "curve.labels" $ | nindent 4 }}
---
{{- end }}
# A metaserver verifies the token of a Pod that logs in, and looks up that Pod's node.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ .Release.Namespace }}-{{ $name }}-metaserver
  labels: {{- include "curve.labels" . | nindent 4 }}
rules:
  - { apiGroups: [authentication.k8s.io], resources: [tokenreviews], verbs: [create] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ .Release.Namespace }}-{{ $name }}-metaserver
  labels: {{- include "curve.labels" . | nindent 4 }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ .Release.Namespace }}-{{ $name }}-metaserver }
subjects:
  - { kind: ServiceAccount, name: {{ $name }}-metaserver, namespace: {{ .Release.Namespace }} }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}-metaserver
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "curve.labels" . | nindent 4 }}
rules:
  - { apiGroups: [""], resources: [pods], verbs: [get] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}-metaserver
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "curve.labels" . | nindent 4 }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-metaserver }
subjects:
  - { kind: ServiceAccount, name: {{ $name }}-metaserver, namespace: {{ .Release.Namespace }} }
