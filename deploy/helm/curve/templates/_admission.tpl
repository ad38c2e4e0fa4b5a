{{/*
Whether Kubernetes would create the chart's Pods. The Job of preflight.yaml asks the API server
(kube_operator/admission.py). Only that Job's own Pod has to be judged here.
*/}}

{{/* Entries of `args`: each workload of the chart, as it is going to be installed. */}}
{{- define "curve.workloadFlags" -}}
{{- range $file := list "metaserver" "chunkserver" "operator" "pool" "controller" "node" "worker" "shares" "gateway" }}
{{- range regexSplit "(?m)^---$" (include (printf "%s/%s.yaml" $.Template.BasePath $file) $) -1 }}
{{- if regexMatch "(?m)^kind: (StatefulSet|Deployment|DaemonSet|Job)$" . }}
{{- $found := fromYaml . }}
{{- $workload := dict "kind" $found.kind "metadata" (pick $found.metadata "name") "spec" (pick $found.spec "replicas" "template" "volumeClaimTemplates") }}
- {{ print "--workload=" (toJson $workload) | replace "$" "$$" | quote }}
{{- end }}
{{- end }}
{{- end }}
{{- end -}}

{{/* A quantity of Kubernetes as a number. */}}
{{- define "curve.quantity" -}}
{{- $units := dict "m" 0.001 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 "Pi" 1125899906842624 -}}
{{- $unit := regexFind "[a-zA-Z]+$" (toString .) -}}
{{- mulf (trimSuffix $unit (toString .)) (get $units $unit | default 1) -}}
{{- end -}}

{{/* "true" if the first quantity of a list is above the second. */}}
{{- define "curve.exceeds" -}}
{{- if gt (include "curve.quantity" (first .) | float64) (include "curve.quantity" (last .) | float64) }}true{{ end -}}
{{- end -}}

{{/* Fails if the namespace refuses a Pod with the operator's resources. No Pod could then name the cause. */}}
{{- define "curve.refuseOwnPod" -}}
{{- $given := include "curve.operatorResources" . | fromYaml -}}
{{- $limits := merge (dict) (default dict $given.limits) -}}
{{- $requests := merge (dict) (default dict $given.requests) $limits -}}
{{- $ranges := (lookup "v1" "LimitRange" .Release.Namespace "").items -}}
{{- $causes := list -}}
{{- range $ranges }}{{ range .spec.limits }}{{ if eq .type "Container" -}}
{{- $limits = merge $limits (default dict .default) -}}
{{- $requests = merge $requests (default dict .defaultRequest) -}}
{{- end }}{{ end }}{{ end -}}

{{- range $range := $ranges }}{{ range $rule := .spec.limits }}{{ if has .type (list "Container" "Pod") -}}
{{- range $name := list "cpu" "memory" "ephemeral-storage" -}}
{{- $request := get $requests $name -}}
{{- $limit := get $limits $name -}}
{{- $says := printf "The LimitRange %s" $range.metadata.name -}}
{{- if and $limit (dig "default" $name "" $rule) (include "curve.exceeds" (list $request $limit)) -}}
{{- $causes = append $causes (printf "%s limits %s to %v, but the request is %v." $says $name $limit $request) -}}
{{- end -}}
{{- with dig "min" $name "" $rule }}{{ if include "curve.exceeds" (list . $request) -}}
{{- $causes = append $causes (printf "%s demands requests.%s of at least %v." $says $name .) -}}
{{- end }}{{ end -}}
{{- with dig "max" $name "" $rule }}{{ if or (not $limit) (include "curve.exceeds" (list $limit .)) -}}
{{- $causes = append $causes (printf "%s demands limits.%s of at most %v." $says $name .) -}}
{{- end }}{{ end -}}
{{- with dig "maxLimitRequestRatio" $name "" $rule -}}
{{- if or (not $limit) (include "curve.exceeds" (list $limit (mulf (include "curve.quantity" .) (include "curve.quantity" $request)))) -}}
{{- $causes = append $causes (printf "%s demands limits.%s of at most %v times the request." $says $name .) -}}
{{- end }}{{ end -}}
{{- end -}}
{{- end }}{{ end }}{{ end -}}

{{- $needs := dict "pods" 1 "count/pods" 1 -}}
{{- range $name := list "cpu" "memory" -}}
{{- $needs = merge $needs (dict $name (get $requests $name) (print "requests." $name) (get $requests $name) (print "limits." $name) (get $limits $name)) -}}
{{- end -}}
{{- range $quota := (lookup "v1" "ResourceQuota" .Release.Namespace "").items -}}
{{- /* The Job's Pod has requests, no deadline of its own and no priority class. */ -}}
{{- $covers := not (without (default list .spec.scopes) "NotTerminating" "NotBestEffort") -}}
{{- range dig "scopeSelector" "matchExpressions" list .spec -}}
{{- if not (or (has .scopeName (list "NotTerminating" "NotBestEffort")) (has .operator (list "NotIn" "DoesNotExist"))) }}{{ $covers = false }}{{ end -}}
{{- end -}}
{{- range $name, $hard := .spec.hard }}{{ if and $covers (hasKey $needs $name) -}}
{{- $need := get $needs $name -}}
{{- $used := dig "status" "used" $name "0" $quota -}}
{{- if eq (toString $need) "" -}}
{{- $causes = append $causes (printf "The ResourceQuota %s demands %s of every container." $quota.metadata.name $name) -}}
{{- else if include "curve.exceeds" (list (addf (include "curve.quantity" $used) (include "curve.quantity" $need)) $hard) -}}
{{- $causes = append $causes (printf "The ResourceQuota %s has no room for %s=%v: %v of %v are used." $quota.metadata.name $name $need $used $hard) -}}
{{- end -}}
{{- end }}{{ end -}}
{{- end -}}

{{- with $causes -}}
{{- fail (printf "Kubernetes would refuse Curve's Pods, beginning with those that have operator.resources. %s Nothing was installed. Change that policy, or the chart's values: see docs/guides/kubernetes.md#quotas-and-limit-ranges." (join " " .)) -}}
{{- end -}}
{{- end -}}
