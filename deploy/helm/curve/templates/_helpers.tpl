{{- define "curve.name" -}}
{{- .Release.Name | trunc 40 | trimSuffix "-" -}}
{{- end -}}

{{- define "curve.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end -}}

{{/* What all containers of Curve's image share. `kubectl describe pod` then shows why one has failed. */}}
{{- define "curve.ownContainer" -}}
image: {{ include "curve.image" . }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
{{- end -}}

{{- define "curve.imagePullSecrets" -}}
{{- with .Values.imagePullSecrets -}}
imagePullSecrets:
{{- range . }}
  - name: {{ kindIs "string" . | ternary (dict "name" .) . | dig "name" "" | quote }}
{{- end }}
{{- end -}}
{{- end -}}

{{- define "curve.labels" -}}
app.kubernetes.io/name: curve
app.kubernetes.io/instance: {{ .Release.Name }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end -}}

{{/* A UUID that is the same at every rendering: of the release, its namespace and what is named. */}}
{{- define "curve.uuid" -}}
{{- $digest := printf "%s/%s/%s" .root.Release.Namespace .root.Release.Name .what | sha256sum -}}
{{- printf "%s-%s-5%s-8%s-%s" (substr 0 8 $digest) (substr 8 12 $digest) (substr 13 16 $digest) (substr 17 20 $digest) (substr 20 32 $digest) -}}
{{- end -}}

{{/* Of metaserver `i`: another one each time that it joins with an empty disk (R1). */}}
{{- define "curve.metaserverId" -}}
{{- $joined := int (get (default dict .root.Values.metaserver.joined) (toString .i)) -}}
{{- $what := printf "metaserver-%d" .i -}}
{{- if $joined }}{{ $what = printf "%s/%d" $what $joined }}{{ end -}}
{{- include "curve.uuid" (dict "root" .root "what" $what) -}}
{{- end -}}

{{/* "rescue" or "restore" while the metaservers are being recovered in that way; otherwise empty. */}}
{{- define "curve.recovery" -}}
{{- with .Values.metaserver -}}
{{- if and .rescue .restore }}{{ fail "Set metaserver.rescue if a metaserver has survived, or metaserver.restore if none has, but not both" }}{{ end -}}
{{- if .rescue }}rescue{{ else if .restore }}restore{{ end -}}
{{- end -}}
{{- end -}}

{{- define "curve.metaservers" -}}
{{- $list := list -}}
{{- range $i := until (int .Values.metaserver.replicas) -}}
{{- $list = append $list (printf "%s-metaserver-%d.%s.svc:7101" (include "curve.name" $) $i $.Release.Namespace | quote) -}}
{{- end -}}
[{{ join ", " $list }}]
{{- end -}}

{{/* Entries of a container's args. */}}
{{- define "curve.metaserverFlags" -}}
{{- range include "curve.metaservers" . | fromJsonArray }}
- --metaserver={{ . }}
{{- end }}
{{- end -}}

{{- define "curve.seccomp" -}}
{{- if .Values.seccomp.localhostProfile -}}
type: Localhost
localhostProfile: {{ .Values.seccomp.localhostProfile }}
{{- else -}}
type: Unconfined
{{- end -}}
{{- end -}}

{{/* Names of the zone "default" have no suffix. */}}
{{- define "curve.zoneSuffix" -}}
{{- if ne .name "default" }}-{{ .name }}{{ end -}}
{{- end -}}

{{/* Labels by which a controller knows its pods. Those of the zone "default" have none of the zone:
     its selector stays as it is (one cannot be changed), and other zones' pods have their owners. */}}
{{- define "curve.zoneSelector" -}}
app.kubernetes.io/instance: {{ .root.Release.Name }}
app.kubernetes.io/component: {{ .component }}
{{- if ne .zone.name "default" }}
curve.storage/zone: {{ .zone.name }}
{{- end }}
{{- end -}}

{{/* The keys of the node labels that tell zones apart, as JSON. */}}
{{- define "curve.zoneKeys" -}}
{{- $keys := list -}}
{{- range .Values.zones }}{{ $keys = concat $keys (keys (default dict .nodeSelector)) }}{{ end -}}
{{- gt (len .Values.zones) 1 | ternary (uniq $keys | sortAlpha) (list "topology.kubernetes.io/zone") | toJson -}}
{{- end -}}

{{- define "curve.storesPerDisk" -}}
{{- .Values.chunkserver.storesPerDisk | default 1 | int -}}
{{- end -}}

{{- define "curve.zoneReplicas" -}}
{{- $disks := hasKey .zone "replicas" | ternary .zone.replicas .root.Values.chunkserver.replicas -}}
{{- mul (int $disks) (include "curve.storesPerDisk" .root) -}}
{{- end -}}

{{/* No node in two zones: two drivers there would take each other's socket. */}}
{{- define "curve.checkZones" -}}
{{- $names := list -}}
{{- $selectors := list -}}
{{- range .Values.zones -}}
{{- if has .name $names }}{{ fail (printf "zones: there are two named %q" .name) }}{{ end -}}
{{- $selector := toJson (default dict .nodeSelector) -}}
{{- if and (gt (len $.Values.zones) 1) (eq $selector "{}") -}}
{{- fail (printf "zones: %q needs a nodeSelector that no node of another zone fits" .name) -}}
{{- end -}}
{{- if has $selector $selectors }}{{ fail (printf "zones: %q has the nodeSelector of another zone" .name) }}{{ end -}}
{{- $set := printf "%s-chunkserver%s" (include "curve.name" $) (include "curve.zoneSuffix" .) -}}
{{- if gt (len $set) 52 }}{{ fail (printf "%s is longer than 52 characters: a shorter name of the release or the zone is needed" $set) }}{{ end -}}
{{- $names = append $names .name -}}
{{- $selectors = append $selectors $selector -}}
{{- end -}}
{{- end -}}

{{/* The StatefulSet of a `zone` whose size the operator sets, and the labels of its nodes, as JSON. Empty: none. */}}
{{- define "curve.autoNodes" -}}
{{- with .root.Values.chunkserver.autoNodeSelector -}}
{{- $set := printf "%s-chunkserver%s-auto" (include "curve.name" $.root) (include "curve.zoneSuffix" $.zone) -}}
{{- if gt (len $set) 52 }}{{ fail (printf "%s is longer than 52 characters: a shorter name of the release or the zone is needed" $set) }}{{ end -}}
{{- $labels := merge (dict) (default dict $.zone.nodeSelector) . $.root.Values.chunkserver.nodeSelector -}}
{{- $fields := dict "name" $set "labels" $labels -}}
{{- $perNode := int (include "curve.storesPerDisk" $.root) -}}
{{- if gt $perNode 1 }}{{ $_ := set $fields "per_node" $perNode }}{{ end -}}
{{- toJson $fields -}}
{{- end -}}
{{- end -}}

{{- define "curve.chunkserverCount" -}}
{{- $count := 0 -}}
{{- range .Values.zones -}}
{{- $count = add $count (include "curve.zoneReplicas" (dict "root" $ "zone" .)) -}}
{{- end -}}
{{- $count -}}
{{- end -}}

{{/* The nodes that are not reserved for the control plane; 0 where Helm cannot ask the cluster. */}}
{{- define "curve.nodeCount" -}}
{{- $count := 0 -}}
{{- range (lookup "v1" "Node" "" "").items -}}
{{- $reserved := false -}}
{{- range .spec.taints -}}
{{- if and (eq .key "node-role.kubernetes.io/control-plane") (eq .effect "NoSchedule") }}{{ $reserved = true }}{{ end -}}
{{- end -}}
{{- if not $reserved }}{{ $count = add1 $count }}{{ end -}}
{{- end -}}
{{- $count -}}
{{- end -}}

{{/* "true" if servers that replicate each other may share a node. The first installation decides "auto". */}}
{{- define "curve.sharedNodes" -}}
{{- if kindIs "bool" .Values.allowSharedNodes -}}
{{- if .Values.allowSharedNodes }}true{{ end -}}
{{- else -}}
{{- $existing := lookup "apps/v1" "StatefulSet" .Release.Namespace (printf "%s-metaserver" (include "curve.name" .)) -}}
{{- if $existing -}}
{{- dig "metadata" "annotations" "curve.storage/shared-nodes" "" $existing -}}
{{- else -}}
{{- $nodes := int (include "curve.nodeCount" .) -}}
{{- if and $nodes (lt $nodes (max .Values.metaserver.replicas .Values.pool.replicas | int)) }}true{{ end -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* What keeps a pool's `replicas` apart. Empty: the widest domain that is possible. */}}
{{- define "curve.failureDomain" -}}
{{- $count := 0 -}}
{{- range .root.Values.zones -}}
{{- if ne (include "curve.zoneReplicas" (dict "root" $.root "zone" .)) "0" }}{{ $count = add1 $count }}{{ end -}}
{{- end -}}
{{- if and (gt $count 1) (ge $count (int .replicas)) }}zone
{{- else if not (include "curve.sharedNodes" .root) }}server
{{- end -}}
{{- end -}}

{{/* Six servers with their CPU requests would not fit on the one small node of a trial. */}}
{{- define "curve.serverResources" -}}
{{- $resources := deepCopy (default dict .resources) -}}
{{- if and (include "curve.sharedNodes" .root) $resources.requests -}}
{{- $_ := unset $resources.requests "cpu" -}}
{{- end -}}
{{- toYaml $resources -}}
{{- end -}}

{{/* The operator acts only on StatefulSets that carry the digest of its own revision. */}}
{{- define "curve.valuesDigest" -}}
{{- list .Chart.Version .Values | toJson | sha256sum | trunc 16 -}}
{{- end -}}

{{/* The user of every Pod that needs no privilege. */}}
{{- define "curve.user" -}}
runAsNonRoot: true
runAsUser: 7100
runAsGroup: 7100
fsGroup: 7100
{{- end -}}

{{/* nodeSelector and tolerations of a Pod, from a dict that may have either. With a critical `priorityClassName`, the Pod
     also starts on a node under pressure. The kubelet would reject any other Pod there, as often as it is created. */}}
{{- define "curve.scheduling" -}}
{{- $tolerations := list -}}
{{- if has .priorityClassName (list "system-cluster-critical" "system-node-critical") -}}
{{- range list "disk" "memory" "pid" -}}
{{- $tolerations = append $tolerations (dict "key" (printf "node.kubernetes.io/%s-pressure" .) "operator" "Exists" "effect" "NoSchedule") -}}
{{- end -}}
{{- end -}}
{{- with .nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with concat $tolerations (default list .tolerations) }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{/* The same for a Pod without data, on which other nodes depend. It leaves a silent node at once, and
     not after Kubernetes' five minutes. */}}
{{- define "curve.promptScheduling" -}}
{{- $leaves := dict "key" "node.kubernetes.io/unreachable" "operator" "Exists" "effect" "NoExecute" "tolerationSeconds" 0 -}}
{{- include "curve.scheduling" (dict "priorityClassName" .priorityClassName "nodeSelector" .nodeSelector "tolerations" (prepend (default list .tolerations) $leaves)) -}}
{{- end -}}

{{/* Of the operator and the Jobs. By default they may run wherever the metaservers may. */}}
{{- define "curve.operatorScheduling" -}}
{{- $values := .root.Values -}}
{{- with .priorityClassName -}}
priorityClassName: {{ quote . }}
{{ end -}}
affinity: {{- include "curve.nodeAffinity" (dict "root" .root) | nindent 2 }}
{{- include "curve.promptScheduling" (dict "priorityClassName" .priorityClassName "nodeSelector" $values.operator.nodeSelector "tolerations" (default $values.metaserver.tolerations $values.operator.tolerations)) -}}
{{- end -}}

{{/* The probes of the CSI driver, which the sidecar `liveness` answers on this port. */}}
{{- define "curve.driverProbes" -}}
startupProbe:
  httpGet: { path: /healthz, port: {{ . }} }
  periodSeconds: 5
  timeoutSeconds: 10
  failureThreshold: 120
livenessProbe:
  httpGet: { path: /healthz, port: {{ . }} }
  periodSeconds: 30
  timeoutSeconds: 10
{{- end -}}

{{/* The probes of a service that opens the port `http`. On a busy node, loading its libraries can take minutes. */}}
{{- define "curve.portProbes" -}}
startupProbe:
  tcpSocket: { port: http }
  periodSeconds: 5
  failureThreshold: 120
livenessProbe:
  tcpSocket: { port: http }
{{- end -}}

{{- define "curve.operatorResources" -}}
{{- .Values.operator.resources | default .Values.csi.controllerResources | toYaml -}}
{{- end -}}

{{/* The values of `snapshots` as YAML, with their sidecars' images. */}}
{{- define "curve.snapshots" -}}
{{- $snapshots := merge (dict "image" .Values.csi.sidecars.snapshotter) .Values.snapshots -}}
{{- /* The sidecar and the object that announces it must both fit the CRD. */ -}}
{{- $isAlpha := and (.Capabilities.APIVersions.Has "cbt.storage.k8s.io/v1alpha1") (not (.Capabilities.APIVersions.Has "cbt.storage.k8s.io/v1beta1")) -}}
{{- $image := .Values.csi.sidecars.snapshotMetadata | default (print "registry.k8s.io/sig-storage/csi-snapshot-metadata:" ($isAlpha | ternary "v0.1.0" "v1.0.0")) -}}
{{- $_ := set $snapshots "metadataImage" $image -}}
{{- $_ := set $snapshots "metadataVersion" (contains ":v0." $image | or $isAlpha | ternary "v1alpha1" "v1beta1") -}}
{{- toYaml $snapshots -}}
{{- end -}}

{{/* "true" if the chart creates the snapshot class with this `api`, which is GROUP/VERSION/KIND. */}}
{{- define "curve.createsClass" -}}
{{- $snapshots := include "curve.snapshots" .root | fromYaml -}}
{{- $wanted := kindIs "bool" $snapshots.createClasses | ternary $snapshots.createClasses (or (.root.Capabilities.APIVersions.Has .api) (.root.Capabilities.APIVersions.Has (dir .api))) -}}
{{- if and $snapshots.enabled $wanted }}true{{ end -}}
{{- end -}}

{{- define "curve.pollEnv" -}}
- { name: CURVE_POLL_US, value: {{ .Values.pollMicroseconds | int | quote }} }
{{- end }}
