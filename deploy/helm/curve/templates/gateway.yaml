{{- $name := include "curve.name" . -}}
{{- $gateways := .Values.gateways -}}
{{- $selector := dict "app.kubernetes.io/instance" .Release.Name "app.kubernetes.io/component" "gateway" -}}
{{- if $gateways.enabled }}
{{- $besideClients := ne "false" (toString $gateways.besideClients) }}
{{- range $i := until (int $gateways.replicas) }}
# A node's kernel reconnects to the address that it first used, so each gateway has a Service of its own.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-gateway-{{ $i }}
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "curve.labels" $ | nindent 4 }}
spec:
  publishNotReadyAddresses: true   # A gateway also serves while the metaservers are down.
  selector:
    statefulset.kubernetes.io/pod-name: {{ $name }}-gateway-{{ $i }}
  ports:
    - { name: nvme, port: 4420 }
---
{{- end }}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-gateway
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "curve.labels" . | nindent 4 }}
spec:
  clusterIP: None
  selector: {{- toYaml $selector | nindent 4 }}
  ports:
    - { name: http, port: 7701 }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}-gateway
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "curve.labels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}-gateway
  replicas: {{ int $gateways.replicas }}
  podManagementPolicy: Parallel
  # Kubernetes replaces one gateway at a time.
  updateStrategy: { type: RollingUpdate }
  selector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
  template:
    metadata:
      annotations: { kubectl.kubernetes.io/default-container: gateway }
      labels:
        {{- include "curve.labels" . | nindent 8 }}
        app.kubernetes.io/component: gateway
    spec:
      serviceAccountName: {{ $name }}-gateway
      automountServiceAccountToken: false
      {{- with $gateways.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      terminationGracePeriodSeconds: 60
      securityContext:
        {{- if $besideClients }}
        runAsUser: 0   # Kubernetes gives capabilities only to root.
        runAsGroup: 7100
        {{- else }}
        {{- include "curve.user" . | nindent 8 }}
        {{- end }}
        seccompProfile: {{- include "curve.seccomp" . | nindent 10 }}
      affinity:
        {{- include "curve.nodeAffinity" (dict "root" $ "role" "servers") | nindent 8 }}
        podAntiAffinity:
          {{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" $selector) }}
          {{- if not (include "curve.sharedNodes" .) }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - {{ toJson $term }}
          {{- end }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - { weight: 100, podAffinityTerm: {{ toJson $term }} }
            - { weight: 100, podAffinityTerm: {{ merge (dict "topologyKey" "topology.kubernetes.io/zone") $term | toJson }} }
      {{- include "curve.scheduling" (dict "priorityClassName" $gateways.priorityClassName "nodeSelector" $gateways.nodeSelector "tolerations" (default .Values.metaserver.tolerations $gateways.tolerations)) | nindent 6 }}
      {{- include "curve.imagePullSecrets" . | nindent 6 }}
      initContainers:
        {{- include "curve.firstLogin" (dict "root" $ "ofNode" false) | nindent 8 }}
      containers:
        - name: gateway
          {{- include "curve.ownContainer" . | nindent 10 }}
          command:
            - sh
            - -ec
            - |
              umask 077
              service=$POD_NAME.{{ .Release.Namespace }}.svc
              own=$(getent ahosts "$service" | head -n 1 | cut -d ' ' -f 1)
              case $own in
                "") echo "The cluster's DNS does not know the Service $service." >&2; exit 1 ;;
                *:*) any='[::]' own="[$own]" ;;
                *) any=0.0.0.0 ;;
              esac
              case $POD_IP in *:*) any='[::]' ;; esac
              exec curve-gateway --config /etc/curve/config/gateway.toml --name "$POD_NAME" \
                --nvme-listen "$any:4420" --nvme-advertise "$own:4420" --http-listen "$any:7701"
          env:
            {{- include "curve.loginEnv" (dict "root" $ "ofNode" false) | nindent 12 }}
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            {{- include "curve.pollEnv" $ | nindent 12 }}
            - name: CURVE_HOST
              valueFrom: { fieldRef: { fieldPath: spec.nodeName } }
            - name: POD_IP
              valueFrom: { fieldRef: { fieldPath: status.podIP } }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
              {{- if $besideClients }}
              add: [IPC_LOCK, SYS_RESOURCE]
              {{- end }}
          ports:
            - { name: nvme, containerPort: 4420 }
            - { name: http, containerPort: 7701 }
          {{- include "curve.portProbes" . | nindent 10 }}
          readinessProbe:
            httpGet: { path: /readyz, port: http }
            periodSeconds: 5
            # This pause lets the nodes reconnect before an upgrade or a drain stops the next gateway.
            successThreshold: 4
          resources: {{- include "curve.serverResources" (dict "root" . "resources" $gateways.resources) | nindent 12 }}
          volumeMounts:
            - { name: run, mountPath: /run/curve }
            {{- include "curve.loginMount" $ | nindent 12 }}
            - { name: config, mountPath: /etc/curve/config, readOnly: true }
      volumes:
        - { name: run, emptyDir: { medium: Memory } }
        - { name: config, configMap: { name: {{ $name }}-config } }
        {{- include "curve.loginVolume" $ | nindent 8 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}-gateway
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "curve.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
{{- end }}
