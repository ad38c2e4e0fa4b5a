{{- $name := include "curve.name" . -}}
{{- $snapshots := include "curve.snapshots" . | fromYaml -}}
{{- $backups := .Values.backups -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}-csi-controller
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "curve.labels" . | nindent 4 }}
  {{- with $backups.serviceAccountAnnotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
---
# What the sidecars need; the driver itself talks to no Kubernetes API.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ .Release.Namespace }}-{{ $name }}-csi-controller
  labels: {{- include "curve.labels" . | nindent 4 }}
rules:
  - { apiGroups: [""], resources: [persistentvolumes], verbs: [get, list, watch, create, patch, delete] }
  - { apiGroups: [""], resources: [persistentvolumeclaims], verbs: [get, list, watch, update] }
  - { apiGroups: [""], resources: [persistentvolumeclaims/status], verbs: [patch] }
  - { apiGroups: [""], resources: [pods, nodes], verbs: [get, list, watch] }
  - { apiGroups: [""], resources: [events], verbs: [list, watch, create, update, patch] }
  - { apiGroups: [storage.k8s.io], resources: [storageclasses, csinodes, volumeattributesclasses], verbs: [get, list, watch] }
  - { apiGroups: [storage.k8s.io], resources: [volumeattachments], verbs: [get, list, watch, patch] }
  - { apiGroups: [storage.k8s.io], resources: [volumeattachments/status], verbs: [patch] }
  - { apiGroups: [snapshot.storage.k8s.io], resources: [volumesnapshots, volumesnapshotcontents, volumesnapshotclasses], verbs: [get, list, watch] }
  # The provisioner puts a finalizer on a snapshot while it creates a volume from it.
  - { apiGroups: [snapshot.storage.k8s.io], resources: [volumesnapshots], verbs: [update] }
  {{- if $snapshots.enabled }}
  - { apiGroups: [snapshot.storage.k8s.io], resources: [volumesnapshotcontents, volumesnapshotcontents/status], verbs: [update, patch] }
  {{- if $snapshots.groups }}
  - { apiGroups: [groupsnapshot.storage.k8s.io], resources: [volumegroupsnapshotclasses, volumegroupsnapshotcontents], verbs: [get, list, watch] }
  - { apiGroups: [groupsnapshot.storage.k8s.io], resources: [volumegroupsnapshotcontents, volumegroupsnapshotcontents/status], verbs: [update, patch] }
  {{- end }}
  {{- end }}
  {{- if $snapshots.metadata.enabled }}
  - { apiGroups: [cbt.storage.k8s.io], resources: [snapshotmetadataservices], verbs: [get, list, watch] }
  - { apiGroups: [authentication.k8s.io], resources: [tokenreviews], verbs: [create] }
  - { apiGroups: [authorization.k8s.io], resources: [subjectaccessreviews], verbs: [create] }
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ .Release.Namespace }}-{{ $name }}-csi-controller
  labels: {{- include "curve.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ .Release.Namespace }}-{{ $name }}-csi-controller
subjects:
  - kind: ServiceAccount
    name: {{ $name }}-csi-controller
    namespace: {{ .Release.Namespace }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}-csi-controller
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "curve.labels" . | nindent 4 }}
rules:
  - { apiGroups: [coordination.k8s.io], resources: [leases], verbs: [get, watch, list, create, update, patch, delete] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}-csi-controller
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "curve.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $name }}-csi-controller
subjects:
  - kind: ServiceAccount
    name: {{ $name }}-csi-controller
    namespace: {{ .Release.Namespace }}
