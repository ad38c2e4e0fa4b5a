{{- $name := printf "%s-preflight" (include "curve.name" .) -}}
{{- $isNew := include "curve.isNew" . -}}
{{- if and $isNew (not .Values.acceptLocalDisks) }}{{ include "curve.refuseManagedNodes" . }}{{ end -}}
{{- if $isNew }}{{ include "curve.refuseOwnPod" . }}{{ end -}}
{{- if and $isNew (include "curve.checksNodes" .) }}
{{- /* The command that follows a refused installation is an upgrade. */}}
{{- $hook := dict "helm.sh/hook" "pre-install,pre-upgrade" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
# Checks the Pods and the nodes before anything is installed. It has no privilege and no priority class, so that it can
# run where those are forbidden, and say so.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-{{ include "curve.valuesDigest" . | trunc 8 }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "curve.labels" . | nindent 4 }}
    app.kubernetes.io/component: preflight
  annotations:
    {{- toYaml $hook | nindent 4 }}
    helm.sh/hook-weight: "1"
    helm.sh/hook-output-log-policy: hook-failed,hook-succeeded
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 1800
  ttlSecondsAfterFinished: 600   # Helm before 3.19 does not print the log of a failure.
  template:
    metadata:
      labels:
        {{- include "curve.labels" . | nindent 8 }}
        app.kubernetes.io/component: preflight
    spec:
      restartPolicy: Never
      serviceAccountName: {{ $name }}
      securityContext:
        {{- include "curve.user" . | nindent 8 }}
        seccompProfile: { type: RuntimeDefault }
      {{- include "curve.operatorScheduling" (dict "root" .) | nindent 6 }}
      {{- include "curve.imagePullSecrets" . | nindent 6 }}
      containers:
        - name: preflight
          {{- include "curve.ownContainer" . | nindent 10 }}
          command: [curve-operator, preflight]
          args:
            - --namespace={{ .Release.Namespace }}
            - --release={{ .Release.Name }}
            - --pod-name=$(POD_NAME)
            {{- if not (include "curve.hasPriorityQuota" .) }}
            {{- range include "curve.priorityClasses" . | fromJsonArray }}
            - --priority-class={{ . }}
            {{- end }}
            {{- end }}
            {{- include "curve.checkFlags" . | nindent 12 }}
            {{- include "curve.workloadFlags" . | nindent 12 }}
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          resources: {{- include "curve.operatorResources" . | nindent 12 }}
          volumeMounts:
            - { name: tmp, mountPath: /tmp }
      volumes:
        - { name: tmp, emptyDir: { medium: Memory } }
{{- $common := dict "labels" (include "curve.labels" . | fromYaml) "annotations" $hook }}
{{- $inNamespace := merge (dict "name" $name "namespace" .Release.Namespace) $common }}
{{- $inCluster := merge (dict "name" (printf "%s-%s" .Release.Namespace $name)) $common }}
---
apiVersion: v1
kind: ServiceAccount
metadata: {{- toYaml $inNamespace | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{- toYaml $inNamespace | nindent 2 }}
rules:
  - { apiGroups: [""], resources: [pods], verbs: [list, create, delete] }
  - { apiGroups: [""], resources: [persistentvolumeclaims, limitranges, resourcequotas], verbs: [list] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {{- toYaml $inCluster | nindent 2 }}
rules:
  - { apiGroups: [""], resources: [nodes], verbs: [get, list, patch] }
  - { apiGroups: [""], resources: [persistentvolumes], verbs: [list] }
  - { apiGroups: [storage.k8s.io], resources: [storageclasses], verbs: [list] }
{{- range $kind, $metadata := dict "Role" $inNamespace "ClusterRole" $inCluster }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}Binding
metadata: {{- toYaml $metadata | nindent 2 }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: {{ $kind }}, name: {{ $metadata.name }} }
subjects:
  - { kind: ServiceAccount, name: {{ $name }}, namespace: {{ $.Release.Namespace }} }
{{- end }}
{{- end }}
