{{- $name := include "curve.name" . -}}
{{- $ingress := .Values.dashboard.ingress -}}
{{- if $ingress.host }}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-dashboard
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "curve.labels" . | nindent 4 }}
spec:
  selector:
    app.kubernetes.io/instance: {{ .Release.Name }}
    app.kubernetes.io/component: metaserver
  ports:
    # A strict cluster serves the dashboard only over TLS. Ingress controllers go by the name, by
    # appProtocol, or by an annotation.
    - { name: https, appProtocol: https, port: 443, targetPort: http }
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ $name }}-dashboard
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "curve.labels" . | nindent 4 }}
  annotations: {{- merge (dict) (default dict $ingress.annotations) (dict "nginx.ingress.kubernetes.io/backend-protocol" "HTTPS") | toYaml | nindent 4 }}
spec:
  {{- with $ingress.className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  tls:
    - hosts: [{{ quote $ingress.host }}]
      {{- with $ingress.tlsSecret }}
      secretName: {{ quote . }}
      {{- end }}
  rules:
    - host: {{ quote $ingress.host }}
      http:
        paths:
          - { path: /, pathType: Prefix, backend: { service: { name: {{ $name }}-dashboard, port: { name: https } } } }
{{- end }}
