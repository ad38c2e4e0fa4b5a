{{/*
The checks of the nodes. kube_operator/node_checks.py runs them, first in the Job of preflight.yaml and
then in the operator. A role is `servers` (all unprivileged users of io_uring), `agent` or `plugin`.
*/}}

{{- define "curve.checksNodes" -}}
{{- if ne (toString .Values.checkNodes) "false" }}true{{ end -}}
{{- end -}}

{{/* "true" unless the cluster shows servers of this release, or their data. */}}
{{- define "curve.isNew" -}}
{{- $set := printf "%s-metaserver" (include "curve.name" .) -}}
{{- $found := lookup "apps/v1" "StatefulSet" .Release.Namespace $set -}}
{{- if not $found -}}
{{- range (lookup "v1" "PersistentVolume" "" "").items -}}
{{- if and (eq (dig "claimRef" "namespace" "" .spec) $.Release.Namespace) (hasPrefix (printf "data-%s-" $set) (dig "claimRef" "name" "" .spec)) }}{{ $found = true }}{{ end -}}
{{- end -}}
{{- end -}}
{{- if not $found }}true{{ end -}}
{{- end -}}

{{/* The entry of `affinity` that avoids Windows, and the nodes that are unfit for `role` if there is one. Also takes
     `root`, and optionally `terms`: lists of expressions, of which a node must match one. */}}
{{- define "curve.nodeAffinity" -}}
{{- $fit := list (dict "key" "kubernetes.io/os" "operator" "NotIn" "values" (list "windows")) -}}
{{- if and .role (include "curve.checksNodes" .root) -}}
{{- $fit = append $fit (dict "key" (printf "%s/no-%s" (lower .root.Values.csi.driverName) .role) "operator" "DoesNotExist") -}}
{{- end -}}
nodeAffinity:
  requiredDuringSchedulingIgnoredDuringExecution:
    nodeSelectorTerms:
      {{- range .terms | default (list list) }}
      - matchExpressions: {{ concat . $fit | toJson }}
      {{- end }}
{{- end -}}

{{/* The groups of Pods, each with the number of fit nodes without which an installation is refused. */}}
{{- define "curve.needs" -}}
{{- $isShared := not (empty (include "curve.sharedNodes" .)) -}}
{{- $values := .Values -}}
- name: metaservers
  component: metaserver
  role: servers
  nodes: {{ $isShared | ternary 1 (int $values.metaserver.replicas) }}
  onHost: {{ include "curve.usesHostDirectory" (dict "root" . "component" "metaserver") }}
  scheduling: {{ pick $values.metaserver "nodeSelector" "tolerations" | toJson }}
{{- $hasZones := gt (len $values.zones) 1 }}
{{- range $values.zones }}
{{- $where := $hasZones | ternary (print " of zone " .name) "" }}
{{- $isFixed := ne (include "curve.zoneReplicas" (dict "root" $ "zone" .)) "0" }}
{{- if or $isFixed $values.chunkserver.autoNodeSelector }}
- name: chunkservers{{ $where }}
  component: chunkserver
  role: servers
  nodes: {{ or $isShared $hasZones | ternary 1 (int $values.pool.replicas) }}
  onHost: {{ include "curve.usesHostDirectory" (dict "root" $ "component" "chunkserver") }}
  scheduling:
    nodeSelector: {{ merge (dict) (default dict .nodeSelector) ($isFixed | ternary dict $values.chunkserver.autoNodeSelector) $values.chunkserver.nodeSelector | toJson }}
    tolerations: {{ toJson $values.chunkserver.tolerations }}
{{- end }}
{{- if and $isFixed $values.chunkserver.autoNodeSelector }}
- name: automatic chunkservers{{ $where }}
  component: chunkserver
  role: servers
  nodes: 0
  scheduling:
    nodeSelector: {{ (include "curve.autoNodes" (dict "root" $ "zone" .) | fromJson).labels | toJson }}
    tolerations: {{ toJson $values.chunkserver.tolerations }}
{{- end }}
- name: node plugins{{ $where }}
  role: plugin
  nodes: 1
  scheduling:
    nodeSelector: {{ merge (dict) (default dict .nodeSelector) $values.csi.nodeSelector | toJson }}
    tolerations: {{ toJson $values.csi.tolerations }}
{{- end }}
{{- if $values.csi.agentInPod }}
- { name: agents, role: agent, nodes: 0, scheduling: {{ pick $values.csi "nodeSelector" "tolerations" | toJson }} }
{{- end }}
{{- range $name := list "workers" "gateways" }}
{{- $group := get $values $name }}
{{- if $group.enabled }}
- name: {{ $name }}
  role: servers
  nodes: 1
  scheduling:
    nodeSelector: {{ default dict $group.nodeSelector | toJson }}
    tolerations: {{ default $values.metaserver.tolerations $group.tolerations | toJson }}
{{- end }}
{{- end }}
{{- end -}}

{{/* Each container has the privileges of its role, so that it fails where the real one would. */}}
{{- define "curve.checkPod" -}}
restartPolicy: Never
automountServiceAccountToken: false
tolerations: [{ operator: Exists }]
{{ include "curve.imagePullSecrets" . }}
containers:
  {{- range $role := list "servers" "agent" "plugin" }}
  - name: {{ $role }}
    {{- include "curve.ownContainer" $ | nindent 4 }}
    command: [curve-operator, check-node, {{ $role }}, --report-file=/dev/termination-log]
    resources: {{ $.Values.operator.checkResources | default (dict "requests" (dict "cpu" "0" "memory" "0")) | toJson }}
    {{- if eq $role "servers" }}
    securityContext:
      allowPrivilegeEscalation: false
      seccompProfile: {{- include "curve.seccomp" $ | nindent 8 }}
      runAsGroup: 7100
      {{- if ne "false" (toString $.Values.chunkserver.besideClients) }}
      runAsUser: 0
      capabilities: { drop: [ALL], add: [IPC_LOCK, SYS_RESOURCE] }
      {{- else }}
      runAsUser: 7100
      capabilities: { drop: [ALL] }
      {{- end }}
      {{- if include "curve.usesHostDirectory" (dict "root" $ "component" "chunkserver") }}
      seLinuxOptions: { type: spc_t }
      {{- end }}
    {{- else }}
    securityContext: { privileged: true, runAsUser: 0 }
    {{- end }}
    {{- if and (eq $role "servers") $.Values.hostDirectory }}
    args: [--host-root=/host, {{ print "--host-directory=" (clean $.Values.hostDirectory) | quote }}]
    volumeMounts: [{ name: host, mountPath: /host, readOnly: true }]
    {{- end }}
    {{- if eq $role "plugin" }}
    args: [--host-root=/host, --pod-uid=$(CHECK_UID), {{ print "--kubelet-dir=" $.Values.csi.kubeletDir | quote }}]
    env: [{ name: CHECK_UID, valueFrom: { fieldRef: { fieldPath: metadata.uid } } }]
    volumeMounts: [{ name: host, mountPath: /host, readOnly: true }]
    {{- end }}
  {{- end }}
volumes: [{ name: host, hostPath: { path: / } }]
{{- end -}}

{{/* Entries of `args`, for the operator and the Job. */}}
{{- define "curve.checkFlags" -}}
{{- if include "curve.checksNodes" . }}
{{- $plan := dict "prefix" (lower .Values.csi.driverName) "pod" (include "curve.checkPod" . | fromYaml) "needs" (include "curve.needs" . | fromYamlArray) }}
- {{ print "--node-checks=" (toJson $plan) | quote }}
{{- end }}
{{- if .Values.acceptLocalDisks }}
- --accept-local-disks
{{- end }}
{{- end -}}

{{/* "true" if the labels and taints of `node` admit a Pod with the `scheduling` of a need. */}}
{{- define "curve.admits" -}}
{{- $admits := ne (dig "labels" "kubernetes.io/os" "" .node.metadata) "windows" -}}
{{- range $key, $value := .scheduling.nodeSelector -}}
{{- if ne (dig "labels" $key "?" $.node.metadata) (toString $value) }}{{ $admits = false }}{{ end -}}
{{- end -}}
{{- range $taint := .node.spec.taints -}}
{{- $passes := or (eq .effect "PreferNoSchedule") (hasPrefix "node.kubernetes.io/" .key) -}}
{{- range $.scheduling.tolerations -}}
{{- $hasValue := or (eq (toString .operator) "Exists") (eq (default "" .value) (default "" $taint.value)) -}}
{{- if and $hasValue (eq (default $taint.key .key) $taint.key) (eq (default $taint.effect .effect) $taint.effect) }}{{ $passes = true }}{{ end -}}
{{- end -}}
{{- if not $passes }}{{ $admits = false }}{{ end -}}
{{- end -}}
{{- if $admits }}true{{ end -}}
{{- end -}}

{{/* The priority classes of the chart's Pods, as JSON. */}}
{{- define "curve.priorityClasses" -}}
{{- $classes := list .Values.metaserver.priorityClassName .Values.chunkserver.priorityClassName .Values.operator.priorityClassName .Values.csi.controllerPriorityClassName .Values.csi.nodePriorityClassName -}}
{{- range $group := list .Values.workers .Values.shares .Values.gateways -}}
{{- if $group.enabled }}{{ $classes = append $classes $group.priorityClassName }}{{ end -}}
{{- end -}}
{{- compact $classes | uniq | toJson -}}
{{- end -}}

{{- define "curve.hasPriorityQuota" -}}
{{- $isGke := or (contains "-gke" .Capabilities.KubeVersion.Version) (.Capabilities.APIVersions.Has "networking.gke.io/v1") -}}
{{- if kindIs "bool" .Values.priorityQuota | ternary .Values.priorityQuota $isGke }}true{{ end -}}
{{- end -}}

{{/* The name of the hook in uninstall.yaml. Empty where the chart is only rendered, since no `helm uninstall` follows. */}}
{{- define "curve.uninstallGuard" -}}
{{- $hasPolicies := .Capabilities.APIVersions.Has "admissionregistration.k8s.io/v1/ValidatingAdmissionPolicy" -}}
{{- if and (ne (toString .Values.guardUninstall) "false") $hasPolicies (lookup "v1" "Node" "" "") -}}
{{ include "curve.name" . }}-uninstall-guard
{{- end -}}
{{- end -}}
