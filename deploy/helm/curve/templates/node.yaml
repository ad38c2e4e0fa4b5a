{{- $name := include "curve.name" . -}}
{{- if .Values.csi.agentInPod }}
# The agent keeps volumes open and serves devices; it is apart from the driver, so that a driver's
# update touches no I/O. A new Pod starts beside the old one and takes its devices over
# (docs/reference/agent.md). It is on nodes of all zones and of none: Kubernetes deletes it where a label that
# it asks for changes.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: {{ $name }}-agent
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "curve.labels" . | nindent 4 }}
spec:
  updateStrategy:
    type: RollingUpdate
    rollingUpdate: { maxSurge: 1, maxUnavailable: 0 }
  selector:
    matchLabels:
      app.kubernetes.io/instance: {{ .Release.Name }}
      app.kubernetes.io/component: agent
  template:
    metadata:
      annotations:   # the autoscaler takes nodes away after their pods, not with them
        cluster-autoscaler.kubernetes.io/enable-ds-eviction: "false"
        kubectl.kubernetes.io/default-container: agent
      labels:
        {{- include "curve.labels" . | nindent 8 }}
        app.kubernetes.io/component: agent
    spec:
      serviceAccountName: {{ $name }}-node
      automountServiceAccountToken: false
      {{ with $.Values.csi.nodePriorityClassName }}priorityClassName: {{ quote . }}{{ end }}
      {{- include "curve.imagePullSecrets" $ | nindent 6 }}
      # A minute for a successor, a minute for volumes that are being unmounted, then the last sync.
      terminationGracePeriodSeconds: 180
      hostPID: true   # for the host's modprobe and udev, and to take the devices from an agent without a holder
      hostNetwork: true   # I/O must not depend on other pods
      dnsPolicy: ClusterFirstWithHostNet
      affinity:
        {{- include "curve.nodeAffinity" (dict "root" $ "role" "agent") | nindent 8 }}
      {{- with .Values.csi.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.csi.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:   # I/O may be waiting for this Pod, and `first-login` would delay it.
        - name: agent
          {{- include "curve.ownContainer" . | nindent 10 }}
          command:
            - sh
            - -c
            - |
              umask 077
              rm -f /run/curve/ready
              read -r pid rest < /proc/self/stat; echo "$pid" > /run/curve/pid
              {{- $type := .Values.csi.agentDeviceType | default "auto" }}
              {{- $load := "nsenter --target 1 --mount modprobe" }}
              {{- if eq $type "auto" }}
              # Before Linux 6.9, only nbd devices survive a restart of the agent.
              { echo 6.9; uname -r; } | sort -VC || {{ $load }} nbd max_part=0
              # From Linux 7.0, the agent chooses ublk devices if it can. They need the least CPU time.
              ! { echo 7.0; uname -r; } | sort -VC || {{ $load }} ublk_drv
              {{- else if ne $type "fuse" }}
              {{ $load }} {{ eq $type "nbd" | ternary "nbd max_part=0" "ublk_drv" }}
              {{- end }}
              {{- with .Values.csi.agentMetricsPort }}
              case "$HOST_IP" in *:*) any='[::]' ;; *) any=0.0.0.0 ;; esac
              {{- end }}
              exec curve-agent --config /etc/curve/config/agent.toml --node-id "$NODE_NAME" --share-address "$HOST_IP" \
                --device-type {{ $type }} --node-root /proc/1/root \
                {{- with .Values.csi.agentIoThreads }}
                --io-threads {{ int . }} \
                {{- end }}
                --take-over-as "$POD_UID" --ready-file /run/curve/ready {{- with .Values.csi.agentMetricsPort }} --http-listen "$any:{{ int . }}" {{- end }}
          env:
            {{- include "curve.loginEnv" (dict "root" $ "ofNode" true) | nindent 12 }}
            - name: NODE_NAME
              valueFrom: { fieldRef: { fieldPath: spec.nodeName } }
            {{- include "curve.pollEnv" $ | nindent 12 }}
            - name: POD_UID
              valueFrom: { fieldRef: { fieldPath: metadata.uid } }
            - name: HOST_IP
              valueFrom: { fieldRef: { fieldPath: status.hostIP } }
          lifecycle:
            preStop:   # In the kubelet's graceful node shutdown, no successor comes.
              exec:
                command:
                  - sh
                  - -c
                  - |
                    state=$(timeout 2 nsenter --target 1 --mount busctl get-property org.freedesktop.login1 \
                      /org/freedesktop/login1 org.freedesktop.login1.Manager PreparingForShutdown)
                    [ "$state" != "b true" ] || kill -USR1 "$(cat /run/curve/pid)"
          readinessProbe:   # not by a port, which the old and the new Pod of a node would share
            exec: { command: [test, -e, /run/curve/ready] }
            periodSeconds: 5
            timeoutSeconds: 5
          securityContext:
            privileged: true   # /dev/fuse, loop and ublk devices, mount, nftables
            runAsUser: 0
          resources: {{- toYaml .Values.csi.agentResources | nindent 12 }}
          volumeMounts:
            - { name: dev, mountPath: /dev }
            - name: agent
              mountPath: {{ .Values.csi.agentDir }}
              mountPropagation: Bidirectional
            - { name: run, mountPath: /run/curve }
            {{- include "curve.loginMount" $ | nindent 12 }}
            - { name: config, mountPath: /etc/curve/config, readOnly: true }
      volumes:
        - { name: dev, hostPath: { path: /dev } }
        - { name: agent, hostPath: { path: {{ .Values.csi.agentDir }}, type: DirectoryOrCreate } }
        - { name: run, emptyDir: { medium: Memory } }
        - { name: config, configMap: { name: {{ $name }}-config } }
        {{- include "curve.loginVolume" $ | nindent 8 }}
{{- end }}
{{- range .Values.zones }}
{{- $selector := dict "root" $ "component" "csi-node" "zone" . }}
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: {{ $name }}-csi-node{{ include "curve.zoneSuffix" . }}
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "curve.labels" $ | nindent 4 }}
spec:
  selector:
    matchLabels: {{- include "curve.zoneSelector" $selector | nindent 6 }}
  template:
    metadata:
      annotations:   # the autoscaler takes nodes away after their pods, not with them
        cluster-autoscaler.kubernetes.io/enable-ds-eviction: "false"
        # The kubelet asks for this only when the plugin starts.
        curve.storage/volumes-max: {{ int $.Values.csi.volumesMax | quote }}
      labels:
        {{- include "curve.labels" $ | nindent 8 }}
        app.kubernetes.io/component: csi-node
        curve.storage/zone: {{ .name }}
    spec:
      serviceAccountName: {{ $name }}-node
      automountServiceAccountToken: false
      {{ with $.Values.csi.nodePriorityClassName }}priorityClassName: {{ quote . }}{{ end }}
      {{- include "curve.imagePullSecrets" $ | nindent 6 }}
      terminationGracePeriodSeconds: 90   # the keeper waits a minute if no agent runs
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      affinity:
        {{- include "curve.nodeAffinity" (dict "root" $ "role" "plugin") | nindent 8 }}
      {{- with merge (dict) (default dict .nodeSelector) $.Values.csi.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with $.Values.csi.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      initContainers:
        {{- include "curve.firstLogin" (dict "root" $ "ofNode" true) | nindent 8 }}
      containers:
        - name: driver
          {{- include "curve.ownContainer" $ | nindent 10 }}
          command:
            - sh
            - -c
            - |
              umask 077
              exec curve-csi --config /etc/curve/config/csi.toml --mode node --node-id "$NODE_NAME" --zone "$ZONE"
          env:
            {{- include "curve.loginEnv" (dict "root" $ "ofNode" true) | nindent 12 }}
            - name: NODE_NAME
              valueFrom: { fieldRef: { fieldPath: spec.nodeName } }
            - { name: ZONE, value: {{ .name | quote }} }
            {{- if eq "false" (toString $.Values.snapshots.syncFirst) }}
            - { name: CURVE_SYNC_BEFORE_SNAPSHOTS, value: "false" }
            {{- end }}
          securityContext:
            privileged: true   # mounts that the kubelet sees
            runAsUser: 0
          {{- include "curve.driverProbes" (int $.Values.csi.healthPort) | nindent 10 }}
          resources: {{- toYaml $.Values.csi.driverResources | nindent 12 }}
          volumeMounts:
            - { name: dev, mountPath: /dev }
            - { name: socket, mountPath: /csi }
            - { name: agent, mountPath: {{ $.Values.csi.agentDir }} }
            - name: kubelet
              mountPath: {{ $.Values.csi.kubeletDir }}
              mountPropagation: Bidirectional
            - { name: run, mountPath: /run/curve }
            {{- include "curve.loginMount" $ | nindent 12 }}
            - { name: config, mountPath: /etc/curve/config, readOnly: true }
        - name: registrar
          image: {{ $.Values.csi.sidecars.registrar }}
          args:
            - --csi-address=/csi/csi.sock
            - --kubelet-registration-path={{ $.Values.csi.kubeletDir }}/plugins/{{ $.Values.csi.driverName }}/csi.sock
          securityContext: &beside
            privileged: true   # SELinux lets no other container connect to the driver's socket
          resources: {{- toYaml $.Values.csi.sidecarResources | nindent 12 }}
          volumeMounts:
            - { name: socket, mountPath: /csi }
            - { name: registration, mountPath: /registration }
        - name: liveness
          image: {{ $.Values.csi.sidecars.livenessProbe }}
          args: [--csi-address=/csi/csi.sock, --health-port={{ int $.Values.csi.healthPort }}, --probe-timeout=9s]
          securityContext: *beside
          resources: {{- toYaml $.Values.csi.sidecarResources | nindent 12 }}
          volumeMounts:
            - { name: socket, mountPath: /csi }
        # Holds the descriptors of the agent's devices, so that they outlive the agent's Pod.
        - name: keeper
          {{- include "curve.ownContainer" $ | nindent 10 }}
          command: [curve-agent, --keep, {{ $.Values.csi.agentDir | quote }}]
          securityContext:
            privileged: true   # SELinux lets no other container connect to the agent's socket
            runAsUser: 0
          resources: {{- toYaml $.Values.csi.sidecarResources | nindent 12 }}
          volumeMounts:
            - { name: agent, mountPath: {{ $.Values.csi.agentDir }} }
      volumes:
        - { name: dev, hostPath: { path: /dev } }
        - name: socket
          hostPath:
            path: {{ $.Values.csi.kubeletDir }}/plugins/{{ $.Values.csi.driverName }}
            type: DirectoryOrCreate
        - name: registration
          hostPath: { path: {{ $.Values.csi.kubeletDir }}/plugins_registry, type: Directory }
        - { name: kubelet, hostPath: { path: {{ $.Values.csi.kubeletDir }}, type: Directory } }
        - { name: agent, hostPath: { path: {{ $.Values.csi.agentDir }}, type: DirectoryOrCreate } }
        - { name: run, emptyDir: { medium: Memory } }
        - { name: config, configMap: { name: {{ $name }}-config } }
        {{- include "curve.loginVolume" $ | nindent 8 }}
{{- end }}
