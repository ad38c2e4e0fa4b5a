{{- $classes := include "curve.priorityClasses" . | fromJsonArray -}}
{{- if and $classes (include "curve.hasPriorityQuota" .) }}
# GKE admits the critical priority classes only where a quota covers them. This one is not meant to limit.
apiVersion: v1
kind: ResourceQuota
metadata:
  name: {{ include "curve.name" . }}-priority
  namespace: {{ .Release.Namespace }}
  labels: {{- include "curve.labels" . | nindent 4 }}
spec:
  hard: { pods: 1M }
  scopeSelector:
    matchExpressions:
      - { scopeName: PriorityClass, operator: In, values: {{ toJson $classes }} }
{{- end }}
