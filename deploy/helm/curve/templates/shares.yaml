{{- $name := include "curve.name" . -}}
{{- $shares := .Values.shares -}}
{{- $selector := dict "app.kubernetes.io/instance" .Release.Name "app.kubernetes.io/component" "share-server" -}}
{{- if $shares.enabled }}
{{- if lt (int $shares.graceSeconds) (int $shares.leaseSeconds) }}
{{- fail "shares.graceSeconds is below shares.leaseSeconds, so an idle node could lose its locks when a share moves. Raise shares.graceSeconds." }}
{{- end }}
{{- $terms := list }}
{{- range .Values.zones }}
{{- $labels := list }}
{{- range $key, $value := merge (dict) (default dict .nodeSelector) $.Values.csi.nodeSelector }}
{{- $labels = append $labels (dict "key" $key "operator" "In" "values" (list (toString $value))) }}
{{- end }}
{{- if $labels }}{{ $terms = append $terms $labels }}{{ end }}
{{- end }}
{{- $tolerations := list }}
{{- range .Values.metaserver.tolerations }}
{{- if or (has . $.Values.csi.tolerations) (has (dict "operator" "Exists") $.Values.csi.tolerations) }}
{{- $tolerations = append $tolerations . }}
{{- end }}
{{- end }}
# A Deployment, because a drain evicts its Pods, and SIGTERM makes a server hand its shares over.
# A node has one active server. Another Pod on that node stands by until the first has exited.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}-share-server
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "curve.labels" . | nindent 4 }}
spec:
  replicas: {{ int $shares.replicas }}
  # A Pod that stands by is ready at once. This pause lets one hand-over end before the next begins.
  minReadySeconds: 15
  strategy:
    type: RollingUpdate
    rollingUpdate: { maxSurge: 1, maxUnavailable: 0 }
  selector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
  template:
    metadata:
      annotations:   # Its host directories hold no data.
        cluster-autoscaler.kubernetes.io/safe-to-evict: "true"
        kubectl.kubernetes.io/default-container: share-server
      labels:
        {{- include "curve.labels" . | nindent 8 }}
        app.kubernetes.io/component: share-server
    spec:
      serviceAccountName: {{ $name }}-share-server
      automountServiceAccountToken: false
      {{- with $shares.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      terminationGracePeriodSeconds: 90
      hostNetwork: true   # Ganesha admits nodes by their addresses, which a Pod network may hide.
      dnsPolicy: ClusterFirstWithHostNet
      affinity:   # The nodes of the node plugin have an agent, in a Pod or under systemd.
        {{- include "curve.nodeAffinity" (dict "root" $ "role" "agent" "terms" $terms) | nindent 8 }}
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- toYaml $selector | nindent 14 }}
          matchLabelKeys: [pod-template-hash]   # The Pods that an update replaces do not count.
      {{- include "curve.scheduling" (dict "priorityClassName" $shares.priorityClassName "nodeSelector" $shares.nodeSelector "tolerations" (default $tolerations $shares.tolerations)) | nindent 6 }}
      {{- include "curve.imagePullSecrets" . | nindent 6 }}
      initContainers:
        {{- include "curve.firstLogin" (dict "root" $ "ofNode" false "asRoot" true) | nindent 8 }}
      containers:
        - name: share-server
          {{- include "curve.ownContainer" . | nindent 10 }}
          command:
            - sh
            - -ec
            - |
              rm -f /run/curve/ready
              {{- with $shares.metricsPort }}
              case "$HOST_IP" in *:*) any='[::]' ;; *) any=0.0.0.0 ;; esac
              set -- "$@" --http-listen "$any:{{ int . }}"
              {{- end }}
              exec curve-share-server --address "$HOST_IP" "$@"
            - sh
          args:
            - --config=/etc/curve/config/share-server.toml
            - --ready-file=/run/curve/ready
            - {{ printf "--directory=%s" $shares.directory | quote }}
            - --lease-seconds={{ int $shares.leaseSeconds }}
            - --grace-seconds={{ int $shares.graceSeconds }}
          env:
            {{- include "curve.loginEnv" (dict "root" $ "ofNode" false) | nindent 12 }}
            - name: HOST_IP
              valueFrom: { fieldRef: { fieldPath: status.hostIP } }
          readinessProbe:   # A Pod that stands by has no port.
            exec: { command: [test, -e, /run/curve/ready] }
            periodSeconds: 5
            timeoutSeconds: 5
          securityContext:
            privileged: true   # It mounts devices, and Ganesha opens files by their handles.
            runAsUser: 0
          resources: {{- include "curve.serverResources" (dict "root" . "resources" $shares.resources) | nindent 12 }}
          volumeMounts:
            - { name: dev, mountPath: /dev }
            - { name: agent, mountPath: {{ .Values.csi.agentDir }} }
            # The shares' mounts do not propagate to the host, so they end with the container.
            - { name: directory, mountPath: {{ quote $shares.directory }} }
            - { name: run, mountPath: /run/curve }
            {{- include "curve.loginMount" $ | nindent 12 }}
            - { name: config, mountPath: /etc/curve/config, readOnly: true }
      volumes:
        - { name: dev, hostPath: { path: /dev } }
        - { name: agent, hostPath: { path: {{ .Values.csi.agentDir }}, type: DirectoryOrCreate } }
        - { name: directory, hostPath: { path: {{ quote $shares.directory }}, type: DirectoryOrCreate } }
        - { name: run, emptyDir: { medium: Memory } }
        - { name: config, configMap: { name: {{ $name }}-config } }
        {{- include "curve.loginVolume" $ | nindent 8 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}-share-server
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "curve.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
{{- end }}
