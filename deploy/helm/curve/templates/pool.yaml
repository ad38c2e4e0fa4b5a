{{- $name := include "curve.name" . -}}
{{- $pools := .Values.pool.create | ternary (list (merge (dict "name" "default") .Values.pool)) list -}}
{{- range $pool := .Values.pools }}
{{- range $pools }}{{ if eq .name $pool.name }}{{ fail (printf "pools: there are two named %q" .name) }}{{ end }}{{ end }}
{{- $pools = append $pools (merge (dict) $pool (dict "replicas" 3)) }}
{{- end }}
{{- range $pools }}
{{- if and (eq (int .minReplicas) 1) (eq (int .replicas) 2) }}
{{- if lt (int $.Values.metaserver.replicas) 3 }}{{ fail (printf "The pool %q has minReplicas 1, which needs three metaservers. Raise metaserver.replicas." .name) }}{{ end }}
{{- if include "curve.sharedNodes" $ }}{{ fail (printf "The pool %q has minReplicas 1, which needs a node for each metaserver, but this release lets them share a node. Add a node, which needs no disk for volumes, and set allowSharedNodes to false." .name) }}{{ end }}
{{- else if not (has (int .minReplicas) (list 0 (int (add1 (div .replicas 2))))) }}
{{- fail (printf "The pool %q has replicas %v and minReplicas %v. Give replicas 2 with minReplicas 1, or minReplicas 0." .name .replicas .minReplicas) }}
{{- end }}
{{- end }}
{{- if and $pools (not (include "curve.recovery" .)) }}
# Helm waits for this Job, so an installation is done when volumes can be created. A Job cannot be
# changed, so its name follows the values. `helm uninstall` does not delete it, so it ends by itself.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-pool-{{ include "curve.valuesDigest" . | trunc 8 }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "curve.labels" . | nindent 4 }}
    app.kubernetes.io/component: pool
  annotations:
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 2
  activeDeadlineSeconds: 1800
  ttlSecondsAfterFinished: 3600
  template:
    metadata:
      labels:
        {{- include "curve.labels" . | nindent 8 }}
        app.kubernetes.io/component: pool
    spec:
      restartPolicy: Never   # The Pod of a failure stays, with its log.
      automountServiceAccountToken: false
      securityContext:
        {{- include "curve.user" . | nindent 8 }}
        seccompProfile: { type: RuntimeDefault }
      {{- include "curve.operatorScheduling" (dict "root" . "priorityClassName" .Values.operator.priorityClassName) | nindent 6 }}
      {{- include "curve.imagePullSecrets" . | nindent 6 }}
      containers:
        {{- range $number, $pool := $pools }}
        - name: pool{{ if $number }}-{{ $number }}{{ end }}
          {{- include "curve.ownContainer" $ | nindent 10 }}
          command: [curve-operator, create-pool]
          args:
            - --secret-file=/etc/curve/keyring/keyring
            - {{ printf "--name=%s" .name | quote }}
            - --copysets={{ int .copysets }}
            - --replicas={{ int .replicas }}
            - --chunkservers={{ include "curve.chunkserverCount" $ }}
            - --failure-domain={{ include "curve.failureDomain" (dict "root" $ "replicas" .replicas) }}
            {{- if .minReplicas }}
            - --min-replicas={{ int .minReplicas }}
            {{- end }}
            {{- if .acceptRisk }}
            - --accept-risk
            {{- end }}
            {{- range $key, $value := pick . "diskClass" "quota" "overcommit" "trashTime" }}
            {{- if toString $value }}
            - {{ printf "--%s=%v" (kebabcase $key) $value | quote }}
            {{- end }}
            {{- end }}
            {{- if kindIs "bool" .locality }}{{/* YAML reads an unquoted off as false. */}}
            - --locality=off
            {{- else if .locality }}
            - --locality={{ .locality | replace "none" "off" }}
            {{- end }}
            {{- include "curve.metaserverFlags" $ | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          resources: {{- include "curve.operatorResources" $ | nindent 12 }}
          volumeMounts:
            - { name: keyring, mountPath: /etc/curve/keyring, readOnly: true }
        {{- end }}
      volumes:
        {{- include "curve.keyringVolume" $ | nindent 8 }}
{{- end }}
