{{- $name := include "curve.name" . -}}
# Creates the secret, provisions host directories, lets the cluster form once, and restarts the
# servers after an upgrade (csi_driver/operator). No I/O depends on it.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}-operator
  labels: {{- include "curve.labels" . | nindent 4 }}
spec:
  replicas: 1
  strategy: { type: Recreate }
  progressDeadlineSeconds: 86400   # It is ready only when the last server has restarted.
  selector:
    matchLabels:
      app.kubernetes.io/instance: {{ .Release.Name }}
      app.kubernetes.io/component: operator
  template:
    metadata:
      labels:
        {{- include "curve.labels" . | nindent 8 }}
        app.kubernetes.io/component: operator
    spec:
      serviceAccountName: {{ $name }}-operator
      priorityClassName: system-cluster-critical
      securityContext:
        {{- include "curve.user" . | nindent 8 }}
        seccompProfile: { type: RuntimeDefault }
      {{- include "curve.operatorScheduling" . | nindent 6 }}
      {{- include "curve.imagePullSecrets" . | nindent 6 }}
      containers:
        - name: operator
          image: {{ include "curve.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [curve-operator, run]
          args:
            - --namespace={{ .Release.Namespace }}
            - --release={{ .Release.Name }}
            - --values-digest={{ include "curve.valuesDigest" . }}
            - --statefulsets={{ len .Values.zones | add1 }}
            - --record={{ $name }}-founding
            - --secret={{ .Values.existingSecret }}
            {{- if .Values.createSecret }}
            - --create-secret
            {{- end }}
            - --driver-name={{ .Values.csi.driverName }}
            {{- with .Values.hostDirectory }}
            - --host-class={{ include "curve.hostClass" $ }}
            - {{ printf "--host-directory=%s" (clean .) | quote }}
            {{- end }}
            - --pod-ip=$(POD_IP)
            - --http-port=7701
            {{- include "curve.metaserverFlags" . | nindent 12 }}
          env:
            - name: POD_IP
              valueFrom: { fieldRef: { fieldPath: status.podIP } }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          ports:
            - { name: http, containerPort: 7701 }
          readinessProbe:
            httpGet: { path: /readyz, port: http }
            periodSeconds: 5
          resources: {{- include "curve.operatorResources" . | nindent 12 }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}-operator
  labels: {{- include "curve.labels" . | nindent 4 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}-operator
  labels: {{- include "curve.labels" . | nindent 4 }}
rules:
  - { apiGroups: [""], resources: [pods], verbs: [list, patch, delete] }
  - { apiGroups: [""], resources: [persistentvolumeclaims], verbs: [list] }
  - { apiGroups: [apps], resources: [statefulsets], verbs: [list] }
  - { apiGroups: [""], resources: [configmaps, secrets], verbs: [create] }
  # Kubernetes may ask for `delete` from a client that adds owners to an object.
  - { apiGroups: [""], resources: [configmaps], resourceNames: [{{ $name }}-founding], verbs: [get, patch, delete] }
  - { apiGroups: [""], resources: [secrets], resourceNames: [{{ .Values.existingSecret | quote }}], verbs: [get] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}-operator
  labels: {{- include "curve.labels" . | nindent 4 }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-operator }
subjects:
  - { kind: ServiceAccount, name: {{ $name }}-operator, namespace: {{ .Release.Namespace }} }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ .Release.Namespace }}-{{ $name }}-operator
  labels: {{- include "curve.labels" . | nindent 4 }}
rules:
  - { apiGroups: [""], resources: [persistentvolumes], verbs: [list, create] }
  - { apiGroups: [""], resources: [nodes], verbs: [get] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ .Release.Namespace }}-{{ $name }}-operator
  labels: {{- include "curve.labels" . | nindent 4 }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ .Release.Namespace }}-{{ $name }}-operator }
subjects:
  - { kind: ServiceAccount, name: {{ $name }}-operator, namespace: {{ .Release.Namespace }} }
