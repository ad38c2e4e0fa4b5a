{{/* How Pods get their credentials. No template depends on whether the cluster is strict: the
     operator decides that by what it writes into two Secrets, so a change restarts no service. */}}

{{/* Only for servers, the operator and the pool's Job. A kubelet can read every Secret that one of its Pods names. */}}
{{- define "curve.keyringVolume" -}}
- { name: keyring, secret: { secretName: {{ include "curve.name" . }}-keyring, defaultMode: 288 } }   # 0440
{{- end -}}

{{- define "curve.audience" -}}
curve.storage/{{ .Release.Namespace }}/{{ include "curve.name" . }}
{{- end -}}

{{/* The metaserver's setting `kubernetes_accounts`. */}}
{{- define "curve.accountRoles" -}}
{{- $roles := dict -}}
{{- range $account, $role := dict "node" "node" "csi-controller" "provisioner" "share-server" "share-server" "gateway" "gateway" "worker" "worker" -}}
{{- $_ := set $roles (printf "%s/%s-%s" $.Release.Namespace (include "curve.name" $) $account) $role -}}
{{- end -}}
{{- toJson $roles -}}
{{- end -}}

{{/* Where a Pod stores its key. With `ofNode`, the key outlives the Pod. */}}
{{- define "curve.keyFile" -}}
{{ .ofNode | ternary .root.Values.csi.agentDir "/run/curve" }}/login.key
{{- end -}}

{{/* With these variables and the mount below, a service keeps /run/curve/secret current by itself. */}}
{{- define "curve.loginEnv" -}}
- { name: POD_RELEASE, value: {{ printf "%s/%s" .root.Release.Namespace .root.Release.Name | quote }} }
- { name: POD_LOGIN_DIRECTORY, value: /etc/curve/login }
- { name: POD_LOGIN_KEY_FILE, value: {{ include "curve.keyFile" . | quote }} }
{{- end -}}

{{- define "curve.loginMount" -}}
- { name: login, mountPath: /etc/curve/login, readOnly: true }
{{- end -}}

{{/* An init container, so that probes and sidecars do not give up on a service that waits for its first key. */}}
{{- define "curve.firstLogin" -}}
- name: first-login
  {{- include "curve.ownContainer" .root | nindent 2 }}
  command: [curve-operator, log-in]
  args:
    - --once
    - --directory=/etc/curve/login
    - --output=/run/curve/secret
    - {{ print "--key-file=" (include "curve.keyFile" .) | quote }}
    {{- include "curve.metaserverFlags" .root | trim | nindent 4 }}
  securityContext:
    allowPrivilegeEscalation: false
    readOnlyRootFilesystem: true
    capabilities: { drop: [ALL] }
    {{- if or .ofNode .asRoot }}
    runAsUser: 0
    seLinuxOptions: { type: spc_t }   # It shares files with a privileged container.
    {{- end }}
  resources: {{- toYaml .root.Values.csi.sidecarResources | nindent 4 }}
  volumeMounts:
    - { name: run, mountPath: /run/curve }
    {{- include "curve.loginMount" . | nindent 4 }}
    {{- if .ofNode }}
    # Without propagation, this container would keep the agent's mounts alive.
    - { name: agent, mountPath: {{ .root.Values.csi.agentDir }}, mountPropagation: HostToContainer }
    {{- end }}
{{- end -}}

{{- define "curve.loginVolume" -}}
- name: login
  projected:
    sources:
      - secret: { name: {{ include "curve.name" . }}-clients }
      - serviceAccountToken: { path: token, audience: {{ include "curve.audience" . | quote }}, expirationSeconds: 3600 }
{{- end -}}
