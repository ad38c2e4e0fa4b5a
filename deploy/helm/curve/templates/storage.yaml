apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata:
  name: {{ .Values.csi.driverName }}
  labels: {{- include "curve.labels" . | nindent 4 }}
spec:
  attachRequired: true      # a volume is fenced off its old node before the new one has it
  podInfoOnMount: false
  fsGroupPolicy: File
  requiresRepublish: false
  storageCapacity: false
  volumeLifecycleModes: [Persistent]
{{- if .Values.hostDirectory }}
---
# For the servers' own claims, which the operator provisions.
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: {{ include "curve.hostClass" . }}
  labels: {{- include "curve.labels" . | nindent 4 }}
provisioner: curve.storage/host-directory
reclaimPolicy: Retain
volumeBindingMode: WaitForFirstConsumer
{{- end }}
{{- range .Values.storageClasses }}
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: {{ .name }}
  labels: {{- include "curve.labels" $ | nindent 4 }}
  {{- if .default }}
  annotations:
    storageclass.kubernetes.io/is-default-class: "true"
  {{- end }}
provisioner: {{ $.Values.csi.driverName }}
reclaimPolicy: {{ .reclaimPolicy }}
allowVolumeExpansion: true
volumeBindingMode: Immediate
parameters:
  csi.storage.k8s.io/fstype: {{ .fsType }}
  {{- with .parameters }}
  {{- toYaml . | nindent 2 }}
  {{- else }}
  {{- /* The parameters of a class that exists cannot change. */}}
  {{- $existing := lookup "storage.k8s.io/v1" "StorageClass" "" .name }}
  {{- if or (not $existing) (eq (dig "parameters" "trimInterval" "" $existing) "24h") }}
  trimInterval: 24h
  {{- end }}
  {{- end }}
{{- end }}
