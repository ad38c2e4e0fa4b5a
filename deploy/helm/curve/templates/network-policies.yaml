{{- $policy := .Values.networkPolicy -}}
{{- $gateways := .Values.gateways -}}
{{- $hasCilium := kindIs "bool" $policy.cilium | ternary $policy.cilium (.Capabilities.APIVersions.Has "cilium.io/v2/CiliumNetworkPolicy") -}}
{{- /* For each component, the peers that each port admits. An empty list admits everyone. */}}
{{- $ports := dict }}
{{- $http := list }}
{{- $release := dict "app.kubernetes.io/name" "curve" "app.kubernetes.io/instance" .Release.Name }}
{{- if $policy.enabled }}
{{- $own := dict "podSelector" (dict "matchLabels" $release) }}
{{- $metaservers := list (dict "podSelector" (dict "matchLabels" (merge (dict "app.kubernetes.io/component" "metaserver") $release))) }}
{{- /* No selector matches a Pod on the host's network, so only addresses can admit the agents. */}}
{{- $clients := list $own }}
{{- range $policy.clientNetworks }}
{{- $clients = append $clients (dict "ipBlock" (dict "cidr" .)) }}
{{- else }}
{{- fail "networkPolicy.enabled needs networkPolicy.clientNetworks, because the agents use the host's network. List the networks from which nodes reach Pods." }}
{{- end }}
{{- with $policy.httpFrom }}{{ $http = prepend . $own }}{{ end }}
{{- $ports = dict "metaserver" (dict "7101" $clients "7201" $metaservers "7301" $http) "chunkserver" (dict "7401" $clients "7501" $metaservers "7601" $http) }}
{{- $_ := set $ports "worker" (dict "7306" $http) }}
{{- $_ := set $ports "operator" (dict "7701" $http) }}
{{- $_ := set $ports "csi-controller" (dict "9808" $http "50051" list) }}
{{- end }}
{{- /* A Pod can read its node's NVMe names and keys in /sys, so only the network can keep it out. */}}
{{- if $gateways.enabled }}
{{- $_ := set $ports "gateway" (dict "7701" $http) }}
{{- $nodes := list }}
{{- range $gateways.allowedNetworks | default $policy.clientNetworks }}
{{- $nodes = append $nodes (dict "ipBlock" (dict "cidr" .)) }}
{{- end }}
{{- if $nodes }}
{{- $_ := set $ports.gateway "4420" $nodes }}
{{- else if not $hasCilium }}
{{- fail "gateways.enabled needs gateways.allowedNetworks, or else every Pod could connect to its node's NVMe volumes. List the networks from which nodes reach Pods, with an overlay's tunnel addresses." }}
{{- end }}
{{- end }}
{{- range $component, $rules := $ports }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "curve.name" $ }}-{{ $component }}
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "curve.labels" $ | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{ merge (dict "app.kubernetes.io/component" $component) $release | toJson }}
  policyTypes: [Ingress]
  ingress:
    {{- range $port, $peers := $rules }}
    - ports: [{ port: {{ $port }} }]
      {{- with $peers }}
      from: {{ toJson . }}
      {{- end }}
    {{- end }}
{{- end }}
{{- if $hasCilium }}
{{- $ports := empty $policy.enabled | ternary dict (dict "metaserver" "7101" "chunkserver" "7401") }}
{{- if $gateways.enabled }}{{ $_ := set $ports "gateway" "4420" }}{{ end }}
{{- range $component, $port := $ports }}
---
# By default, Cilium matches no ipBlock to the address of a node.
apiVersion: cilium.io/v2
kind: CiliumNetworkPolicy
metadata:
  name: {{ include "curve.name" $ }}-{{ $component }}
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "curve.labels" $ | nindent 4 }}
spec:
  endpointSelector:
    matchLabels:
      app.kubernetes.io/name: curve
      app.kubernetes.io/instance: {{ $.Release.Name }}
      app.kubernetes.io/component: {{ $component }}
  ingress:
    - fromEntities: [host, remote-node]
      toPorts: [{ ports: [{ port: {{ quote $port }}, protocol: TCP }] }]
{{- end }}
{{- end }}
