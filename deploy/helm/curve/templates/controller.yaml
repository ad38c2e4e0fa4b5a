{{- $name := include "curve.name" . -}}
{{- $snapshots := include "curve.snapshots" . | fromYaml -}}
{{- $backups := .Values.backups -}}
{{- /* The newer sidecars read attributes classes by the API of Kubernetes 1.34. The older ones read the beta
       API, and their resizer would wait for it for ever where it is not served. */ -}}
{{- $isOlder := semverCompare "<1.34.0-0" .Capabilities.KubeVersion.Version -}}
{{- $provisioner := .Values.csi.sidecars.provisioner | default (print "registry.k8s.io/sig-storage/csi-provisioner:" ($isOlder | ternary "v5.3.0" "v6.4.1")) -}}
{{- $resizer := .Values.csi.sidecars.resizer | default (print "registry.k8s.io/sig-storage/csi-resizer:" ($isOlder | ternary "v1.14.0" "v2.3.1")) -}}
{{- $attributes := .Capabilities.APIVersions.Has "storage.k8s.io/v1beta1/VolumeAttributesClass" -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}-csi-controller
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "curve.labels" . | nindent 4 }}
spec:
  # The sidecars elect one that works. In a recovery none does: it would make volumes, and take others for theirs.
  replicas: {{ include "curve.recovery" . | empty | ternary (int .Values.csi.controllerReplicas) 0 }}
  selector:
    matchLabels:
      app.kubernetes.io/instance: {{ .Release.Name }}
      app.kubernetes.io/component: csi-controller
  template:
    metadata:
      labels:
        {{- include "curve.labels" . | nindent 8 }}
        app.kubernetes.io/component: csi-controller
    spec:
      serviceAccountName: {{ $name }}-csi-controller
      {{ with .Values.csi.controllerPriorityClassName }}priorityClassName: {{ quote . }}{{ end }}
      securityContext:
        {{- include "curve.user" . | nindent 8 }}
        fsGroupChangePolicy: OnRootMismatch   # A repository on a volume has many files.
        seccompProfile: { type: RuntimeDefault }
      affinity:
        {{- include "curve.nodeAffinity" (dict "root" $ "role" (empty $snapshots.metadata.enabled | ternary "" "servers")) | nindent 8 }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/instance: {{ .Release.Name }}
                    app.kubernetes.io/component: csi-controller
      {{- include "curve.promptScheduling" (dict "priorityClassName" .Values.csi.controllerPriorityClassName "nodeSelector" .Values.csi.controllerNodeSelector "tolerations" .Values.csi.controllerTolerations) | nindent 6 }}
      {{- include "curve.imagePullSecrets" . | nindent 6 }}
      initContainers:
        {{- include "curve.firstLogin" (dict "root" $ "ofNode" false) | nindent 8 }}
      containers:
        - name: driver
          {{- include "curve.ownContainer" . | nindent 10 }}
          command:
            - sh
            - -c
            - |
              umask 077
              exec curve-csi --config /etc/curve/config/csi.toml --mode controller
          env:
            {{- include "curve.loginEnv" (dict "root" $ "ofNode" false) | nindent 12 }}
            # A store must never land on a Curve volume, whichever class is the default.
            - name: CURVE_SERVER_CLAIMS
              value: {{ printf "%s/(data|log)-%s-(metaserver|chunkserver)(-.+)?-[0-9]+" .Release.Namespace (regexQuoteMeta $name) | quote }}
            - { name: CURVE_BACKUP_KEY_FILE, value: /etc/curve/backup-key/privateKey }
          {{- with $backups.envSecret }}
          envFrom:
            # Volumes must still attach if this Secret is missing.
            - secretRef: { name: {{ quote . }}, optional: true }
          {{- end }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
            {{- if $snapshots.metadata.enabled }}
            # The driver asks the chunkservers for changed blocks, and its client needs io_uring.
            seccompProfile: {{- include "curve.seccomp" . | nindent 14 }}
            {{- end }}
          {{- include "curve.driverProbes" "health" | nindent 10 }}
          ports:
            - { name: health, containerPort: 9808 }
          resources: {{- toYaml .Values.csi.controllerResources | nindent 12 }}
          volumeMounts:
            - { name: socket, mountPath: /csi }
            - { name: run, mountPath: /run/curve }
            {{- include "curve.loginMount" $ | nindent 12 }}
            - { name: config, mountPath: /etc/curve/config, readOnly: true }
            - { name: tmp, mountPath: /tmp }
            {{- if $backups.keySecret }}
            - { name: backup-key, mountPath: /etc/curve/backup-key, readOnly: true }
            {{- end }}
            {{- range $backups.volumeMounts }}
            - {{ toJson . }}
            {{- end }}
        - name: provisioner
          image: {{ $provisioner }}
          args:
            - --csi-address=/csi/csi.sock
            - --leader-election
            - --extra-create-metadata
            - --feature-gates=Topology=true
            {{- if $attributes }}
            - --feature-gates=VolumeAttributesClass=true
            {{- end }}
            - --timeout=60s
            - --worker-threads=32
            - --retry-interval-max=30s   # A claim binds soon after its Event's remedy was followed.
          securityContext: &restricted
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          resources: {{- toYaml .Values.csi.sidecarResources | nindent 12 }}
          volumeMounts:
            - { name: socket, mountPath: /csi }
        - name: attacher
          image: {{ .Values.csi.sidecars.attacher }}
          # Longer than an unpublish waits for the fence of a node that is gone.
          args:
            - --csi-address=/csi/csi.sock
            - --leader-election
            - --timeout=120s
            - --worker-threads=32
            - --retry-interval-max=15s   # Pods must not wait for minutes after an outage has ended.
          securityContext: *restricted
          resources: {{- toYaml .Values.csi.sidecarResources | nindent 12 }}
          volumeMounts:
            - { name: socket, mountPath: /csi }
        - name: resizer
          image: {{ $resizer }}
          args:
            - --csi-address=/csi/csi.sock
            - --leader-election
            - --timeout=60s
            {{- if $attributes }}
            - --feature-gates=VolumeAttributesClass=true
            {{- end }}
            {{- if semverCompare "<1.32.0-0" .Capabilities.KubeVersion.Version }}
            # The API server drops the fields of a claim that this feature writes.
            - --feature-gates=RecoverVolumeExpansionFailure=false
            {{- end }}
          securityContext: *restricted
          resources: {{- toYaml .Values.csi.sidecarResources | nindent 12 }}
          volumeMounts:
            - { name: socket, mountPath: /csi }
        {{- if $snapshots.enabled }}
        - name: snapshotter
          image: {{ $snapshots.image }}
          args:
            - --csi-address=/csi/csi.sock
            - --leader-election
            - --extra-create-metadata
            - --timeout=120s
            - --retry-interval-max=1m   # It also polls for the end of a backup at this interval.
            {{- if $snapshots.groups }}
            - --feature-gates=CSIVolumeGroupSnapshot=true
            {{- end }}
          securityContext: *restricted
          resources: {{- toYaml .Values.csi.sidecarResources | nindent 12 }}
          volumeMounts:
            - { name: socket, mountPath: /csi }
        {{- end }}
        {{- if $snapshots.metadata.enabled }}
        - name: snapshot-metadata
          image: {{ $snapshots.metadataImage }}
          args:
            - --csi-address=/csi/csi.sock
            - --port=50051
            - --tls-cert=/etc/tls/tls.crt
            - --tls-key=/etc/tls/tls.key
          ports:
            - { name: metadata, containerPort: 50051 }
          securityContext: *restricted
          resources: {{- toYaml .Values.csi.sidecarResources | nindent 12 }}
          volumeMounts:
            - { name: socket, mountPath: /csi }
            - { name: tls, mountPath: /etc/tls, readOnly: true }
        {{- end }}
        - name: liveness
          image: {{ .Values.csi.sidecars.livenessProbe }}
          args: [--csi-address=/csi/csi.sock, --health-port=9808, --probe-timeout=9s]
          securityContext: *restricted
          resources: {{- toYaml .Values.csi.sidecarResources | nindent 12 }}
          volumeMounts:
            - { name: socket, mountPath: /csi }
      volumes:
        - { name: socket, emptyDir: {} }
        - { name: run, emptyDir: { medium: Memory } }
        - { name: config, configMap: { name: {{ $name }}-config } }
        {{- include "curve.loginVolume" $ | nindent 8 }}
        - { name: tmp, emptyDir: {} }
        {{- with $backups.keySecret }}
        - { name: backup-key, secret: { secretName: {{ quote . }}, optional: true } }
        {{- end }}
        {{- range $backups.volumes }}
        - {{ toJson . }}
        {{- end }}
        {{- if $snapshots.metadata.enabled }}
        - { name: tls, secret: { secretName: {{ $snapshots.metadata.tlsSecret | quote }} } }
        {{- end }}
