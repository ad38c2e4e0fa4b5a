{{- /* Helm renders a subfolder first, so this runs before any template misses a value. */ -}}
{{- if not (hasKey .Values "pollMicroseconds") }}
{{- fail "The values have the defaults of a chart before 0.6.0. Nothing was changed. Upgrade with --reset-then-reuse-values, or with -f and your own values, in place of --reuse-values." }}
{{- end }}
