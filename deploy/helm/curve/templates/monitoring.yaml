{{- $name := include "curve.name" . -}}
{{- $monitoring := .Values.monitoring -}}
{{- $job := $monitoring.job | default (printf "curve/%s/%s" .Release.Namespace $name) -}}
{{- $labels := merge (include "curve.labels" . | fromYaml) (default dict $monitoring.labels) -}}
{{- if $monitoring.podMonitor.enabled }}
{{- $interval := $monitoring.podMonitor.interval }}
{{- $shares := .Values.shares }}
{{- $hostPorts := dict }}
{{- if and .Values.csi.agentInPod .Values.csi.agentMetricsPort }}
{{- $_ := set $hostPorts "agent" (int .Values.csi.agentMetricsPort) }}
{{- end }}
{{- if and $shares.enabled $shares.metricsPort }}
{{- $_ := set $hostPorts "share-server" (int $shares.metricsPort) }}
{{- end }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace }}
  labels: {{- toYaml $labels | nindent 4 }}
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: curve
      app.kubernetes.io/instance: {{ .Release.Name | quote }}
    matchExpressions:
      - { key: app.kubernetes.io/component, operator: In, values: [metaserver, chunkserver, agent, share-server, gateway, worker] }
  podMetricsEndpoints:
    - port: http
      interval: {{ $interval }}
      relabelings:
        - { action: replace, targetLabel: job, replacement: {{ quote $job }} }
        # A Pod's address changes with each restart, and its name does not.
        - { action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name] }
    {{- range $component, $port := $hostPorts }}
    # This Pod declares no port: in the host's network that would keep its successor off the node.
    - interval: {{ $interval }}
      relabelings:
        - action: keep
          sourceLabels: [__meta_kubernetes_pod_label_app_kubernetes_io_component]
          regex: {{ $component }}
        - action: replace
          sourceLabels: [__meta_kubernetes_pod_ip]
          regex: "([^:]+)"
          targetLabel: __address__
          replacement: "${1}:{{ $port }}"
        - action: replace
          sourceLabels: [__meta_kubernetes_pod_ip]
          regex: "(.*:.*)"
          targetLabel: __address__
          replacement: "[${1}]:{{ $port }}"
        - { action: replace, targetLabel: job, replacement: {{ quote $job }} }
        - { action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_node_name] }
    {{- end }}
{{- end }}
{{- if $monitoring.prometheusRule.enabled }}
{{- $rules := .Files.Get "files/alerts.yaml" | replace "job=~\"curve.*\"" (printf "job=%q" $job) | fromYaml }}
{{- $disabled := dig "prometheusRule" "disabledAlerts" list $monitoring }}
{{- $unknown := $disabled }}
{{- $groups := list }}
{{- range $rules.groups }}
{{- $kept := list }}
{{- range .rules }}
{{- $unknown = without $unknown .alert }}
{{- if not (has .alert $disabled) }}{{ $kept = append $kept . }}{{ end }}
{{- end }}
{{- if $kept }}{{ $groups = append $groups (dict "name" .name "rules" $kept) }}{{ end }}
{{- end }}
{{- with $unknown }}
{{- fail (printf "monitoring.prometheusRule.disabledAlerts: there is no alert %s; docs/reference/metrics.md lists the names" (join ", " .)) }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace }}
  labels: {{- toYaml $labels | nindent 4 }}
spec:
  groups: {{- toYaml $groups | nindent 4 }}
{{- end }}
{{- if $monitoring.grafanaDashboard.enabled }}
{{- $selected := $monitoring.grafanaDashboard.labels | default (dict "grafana_dashboard" "1") }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-grafana
  namespace: {{ $.Release.Namespace }}
  labels: {{- toYaml (merge (include "curve.labels" . | fromYaml) $selected) | nindent 4 }}
data:
  curve.json: {{ .Files.Get "files/grafana-dashboard.json" | quote }}
{{- end }}
