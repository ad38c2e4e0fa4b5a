{{- $name := include "curve.name" . -}}
{{- $workers := .Values.workers -}}
{{- $backups := .Values.backups -}}
{{- $selector := dict "app.kubernetes.io/instance" .Release.Name "app.kubernetes.io/component" "worker" -}}
{{- if $workers.enabled }}
# This account has no rights in Kubernetes. A cloud can bind access to a bucket to it.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}-worker
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "curve.labels" . | nindent 4 }}
  {{- with $backups.serviceAccountAnnotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
---
# Workers carry out backups and loads. They keep no state, so one continues the work of another.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}-worker
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "curve.labels" . | nindent 4 }}
spec:
  replicas: {{ int $workers.replicas }}
  selector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
  template:
    metadata:
      annotations: { kubectl.kubernetes.io/default-container: worker }
      labels:
        {{- include "curve.labels" . | nindent 8 }}
        app.kubernetes.io/component: worker
    spec:
      serviceAccountName: {{ $name }}-worker
      automountServiceAccountToken: false
      {{- with $workers.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      securityContext:
        {{- include "curve.user" . | nindent 8 }}
        fsGroupChangePolicy: OnRootMismatch   # A repository on a volume has many files.
        seccompProfile: {{- include "curve.seccomp" . | nindent 10 }}
      affinity:
        {{- include "curve.nodeAffinity" (dict "root" $ "role" "servers") | nindent 8 }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector: { matchLabels: {{ toJson $selector }} }
      {{- include "curve.promptScheduling" (dict "priorityClassName" $workers.priorityClassName "nodeSelector" $workers.nodeSelector "tolerations" (default .Values.metaserver.tolerations $workers.tolerations)) | nindent 6 }}
      {{- include "curve.imagePullSecrets" . | nindent 6 }}
      initContainers:
        {{- include "curve.firstLogin" (dict "root" $ "ofNode" false) | nindent 8 }}
      containers:
        - name: worker
          {{- include "curve.ownContainer" . | nindent 10 }}
          command:
            - sh
            - -ec
            - |
              case $POD_IP in *:*) any='[::]' ;; *) any=0.0.0.0 ;; esac
              exec curve-worker --http-listen "$any:7306" --backups-max {{ int $workers.backupsMax }}
          env:
            {{- include "curve.loginEnv" (dict "root" $ "ofNode" false) | nindent 12 }}
            - name: CURVE_HOST
              valueFrom: { fieldRef: { fieldPath: spec.nodeName } }
            - name: POD_IP
              valueFrom: { fieldRef: { fieldPath: status.podIP } }
            # These also serve people: kubectl exec ... -- curve backup list
            - { name: CURVE_METASERVERS, value: {{ include "curve.metaservers" . | fromJsonArray | join "," | quote }} }
            - { name: CURVE_SECRET_FILE, value: /run/curve/secret }
            - { name: XDG_STATE_HOME, value: /run/curve/state }
          {{- with $backups.envSecret }}
          envFrom:
            - secretRef: { name: {{ quote . }} }
          {{- end }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          ports:
            - { name: http, containerPort: 7306 }
          {{- include "curve.portProbes" . | nindent 10 }}
          readinessProbe:
            httpGet: { path: /healthz, port: http }
            periodSeconds: 5
          resources: {{- include "curve.serverResources" (dict "root" . "resources" $workers.resources) | nindent 12 }}
          volumeMounts:
            - { name: run, mountPath: /run/curve }
            {{- include "curve.loginMount" $ | nindent 12 }}
            - { name: tmp, mountPath: /tmp }
            {{- range $backups.volumeMounts }}
            - {{ toJson . }}
            {{- end }}
      volumes:
        - { name: run, emptyDir: { medium: Memory } }
        - { name: tmp, emptyDir: {} }
        {{- include "curve.loginVolume" $ | nindent 8 }}
        {{- range $backups.volumes }}
        - {{ toJson . }}
        {{- end }}
{{- end }}
