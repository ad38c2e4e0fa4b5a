{{/*
The servers' own claims: which StorageClass they get, and the changes that Kubernetes would refuse
half way through an upgrade. Templates here take a dict with `root` and `component`.
*/}}

{{- define "curve.hostClass" -}}
{{ .Release.Namespace }}-{{ include "curve.name" . }}-host
{{- end -}}

{{/* The class of a component's claims. Empty: the cluster's default class. */}}
{{- define "curve.claimClass" -}}
{{- $values := get .root.Values .component -}}
{{- if $values.storageClassName -}}
{{- $values.storageClassName -}}
{{- else if and .root.Values.hostDirectory (ne (toString $values.volumeMode) "Block") -}}
{{- /* A release of version 0.1.0 without a class keeps the default class. */ -}}
{{- $hasNoClass := false -}}
{{- range (lookup "apps/v1" "StatefulSet" .root.Release.Namespace "").items -}}
{{- $labels := default dict .spec.selector.matchLabels -}}
{{- if and (eq (get $labels "app.kubernetes.io/instance") $.root.Release.Name) (eq (get $labels "app.kubernetes.io/component") $.component) -}}
{{- range .spec.volumeClaimTemplates }}{{ if not .spec.storageClassName }}{{ $hasNoClass = true }}{{ end }}{{ end -}}
{{- end -}}
{{- end -}}
{{- if not $hasNoClass }}{{ include "curve.hostClass" .root }}{{ end -}}
{{- end -}}
{{- end -}}

{{- define "curve.usesHostDirectory" -}}
{{- if eq (include "curve.claimClass" .) (include "curve.hostClass" .root) }}true{{ end -}}
{{- end -}}

{{/* The same, but also while servers that are moving to another class still have host directories. */}}
{{- define "curve.hasHostDirectories" -}}
{{- $found := include "curve.usesHostDirectory" . -}}
{{- range (lookup "v1" "PersistentVolumeClaim" .root.Release.Namespace "").items -}}
{{- if and (eq (toString .spec.storageClassName) (include "curve.hostClass" $.root)) (eq (dig "labels" "app.kubernetes.io/component" "" .metadata) $.component) }}{{ $found = "true" }}{{ end -}}
{{- end -}}
{{- $found -}}
{{- end -}}

{{/* The kubelet creates a host directory as root, and applies no fsGroup to it. Also takes `user`, `volume`, the
     server's `resources` as YAML, and `mayFail` for a volume that may not let its owner change. */}}
{{- define "curve.ownDirectory" -}}
initContainers:
  - name: own-directory
    {{- include "curve.ownContainer" .root | nindent 4 }}
    command: [sh, -ec, "chown -R {{ .user }}:7100 /data{{ if .mayFail }} || true{{ else }}; chmod 0700 /data{{ end }}"]
    securityContext:
      runAsNonRoot: false
      runAsUser: 0
      allowPrivilegeEscalation: false
      readOnlyRootFilesystem: true
      capabilities: { drop: [ALL], add: [CHOWN, DAC_OVERRIDE, FOWNER] }
    resources: {{- .resources | nindent 6 }}
    volumeMounts:
      - { name: {{ .volume }}, mountPath: /data }
{{- end -}}

{{/* The size of a new store's data. Empty: the chunkserver's script derives it from the free space. */}}
{{- define "curve.dataBytes" -}}
{{- if ne .Values.chunkserver.volumeMode "Block" -}}
{{- $onHost := include "curve.usesHostDirectory" (dict "root" . "component" "chunkserver") -}}
{{- .Values.chunkserver.dataBytes | default ($onHost | empty | ternary "80GiB" "") -}}
{{- end -}}
{{- end -}}

{{/* The bytes of `size`. A bare letter (10G) counts in powers of `bare`: 1000 for Kubernetes, 1024 for Curve. */}}
{{- define "curve.bytes" -}}
{{- $text := toString .size | lower | nospace -}}
{{- $bytes := regexFind "^[0-9.]+" $text | float64 -}}
{{- $unit := regexFind "[a-z]*$" $text -}}
{{- $base := contains "i" $unit | ternary 1024 (hasSuffix "b" $unit | ternary 1000 .bare) -}}
{{- range until (get (dict "k" 1 "m" 2 "g" 3 "t" 4 "p" 5) (trunc 1 $unit) | int) -}}
{{- $bytes = mulf $bytes $base -}}
{{- end -}}
{{- printf "%.0f" $bytes -}}
{{- end -}}

{{- define "curve.addCapacity" -}}
Nothing was changed. To add capacity, raise chunkserver.replicas or a zone's replicas, or chunkserver.dataBytes if the disks have room. For larger disks see docs/guides/kubernetes-operating.md, Adding capacity.
{{- end -}}

{{/* A store must not land on a Curve volume. Also takes `existing`, the StatefulSet if there is one. */}}
{{- define "curve.checkClass" -}}
{{- $class := include "curve.claimClass" . -}}
{{- $ours := list -}}
{{- $isDefault := false -}}
{{- range .root.Values.storageClasses -}}
{{- $ours = append $ours .name -}}
{{- $isDefault = or $isDefault .default -}}
{{- end -}}
{{- range (lookup "storage.k8s.io/v1" "StorageClass" "" "").items -}}
{{- if eq .provisioner $.root.Values.csi.driverName -}}
{{- $ours = append $ours .metadata.name -}}
{{- $isDefault = or $isDefault (eq (dig "annotations" "storageclass.kubernetes.io/is-default-class" "" .metadata) "true") -}}
{{- end -}}
{{- end -}}
{{- if has $class $ours -}}
{{- fail (printf "%s.storageClassName: %q is a class of Curve itself, and a server cannot keep its data on a Curve volume. Name a class of local disks, or leave it empty for a host directory." .component $class) -}}
{{- end -}}
{{- /* The claims of an existing StatefulSet cannot get a class. The driver refuses them (CURVE_SERVER_CLAIMS). */ -}}
{{- if and (not $class) $isDefault (not .existing) -}}
{{- fail (printf "%s.storageClassName is empty and a class of Curve is the default, so the servers' own claims would get it. Set it to a class of local disks." .component) -}}
{{- end -}}
{{- end -}}

{{/* The operator enlarges the chunkservers' claims, if their class can. Also takes `existing` and `was`, the last size. */}}
{{- define "curve.checkGrowth" -}}
{{- $size := .root.Values.chunkserver.storage -}}
{{- $added := subf (include "curve.bytes" (dict "size" $size "bare" 1000)) (include "curve.bytes" (dict "size" .was "bare" 1000)) -}}
{{- $cause := "" -}}
{{- if lt $added 0.0 -}}
{{- $cause = "a claim cannot shrink" -}}
{{- else if gt $added 0.0 -}}
{{- $first := lookup "v1" "PersistentVolumeClaim" .root.Release.Namespace (printf "data-%s-0" .existing.metadata.name) -}}
{{- $class := dig "spec" "storageClassName" (include "curve.claimClass" .) $first -}}
{{- if not (and $class (lookup "storage.k8s.io/v1" "StorageClass" "" $class).allowVolumeExpansion) -}}
{{- $cause = printf "the class %q does not allow volume expansion" $class -}}
{{- end -}}
{{- end -}}
{{- with $cause -}}
{{- fail (printf "chunkserver.storage cannot change from %v to %v: %s. %s" $.was $size . (include "curve.addCapacity" $)) -}}
{{- end -}}
{{- end -}}

{{/* One entry of volumeClaimTemplates. Also takes `existing`, `name`, `sizeKey` and, optionally, `mode`. */}}
{{- define "curve.claim" -}}
{{- include "curve.checkClass" . -}}
{{- $class := include "curve.claimClass" . -}}
{{- $size := get (get .root.Values .component) .sizeKey -}}
{{- range dig "spec" "volumeClaimTemplates" list .existing -}}
{{- if eq .metadata.name $.name -}}
{{- $was := .spec.resources.requests.storage -}}
{{- if and (eq $.component "chunkserver") (eq $.name "data") -}}
{{- include "curve.checkGrowth" (merge (dict "was" (dig "metadata" "annotations" "curve.storage/claim-size" $was $.existing)) $) -}}
{{- $size = $was -}}
{{- else if ne (include "curve.bytes" (dict "size" $was "bare" 1000)) (include "curve.bytes" (dict "size" $size "bare" 1000)) -}}
{{- fail (printf "%s.%s cannot change from %s to %s: Kubernetes does not let a StatefulSet's claims change. %s" $.component $.sizeKey $was $size (include "curve.addCapacity" .)) -}}
{{- end -}}
{{- if ne (default "" .spec.storageClassName) $class -}}
{{- fail (printf "%s.storageClassName cannot change from %q to %q: the servers' data is on their claims. Nothing was changed. Give the values of the installation again (helm get values)." $.component (default "" .spec.storageClassName) $class) -}}
{{- end -}}
{{- if and $.mode (ne .spec.volumeMode $.mode) -}}
{{- fail (printf "%s.volumeMode cannot change from %s to %s. Nothing was changed. Give the values of the installation again (helm get values)." $.component .spec.volumeMode $.mode) -}}
{{- end -}}
{{- end -}}
{{- end -}}
- metadata:
    name: {{ .name }}
  spec:
    accessModes: [ReadWriteOnce]
    {{- with .mode }}
    volumeMode: {{ . }}
    {{- end }}
    {{- with $class }}
    storageClassName: {{ . | quote }}
    {{- end }}
    resources:
      requests:
        storage: {{ $size | quote }}
{{- end -}}
