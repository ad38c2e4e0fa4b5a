{{/*
The chunkservers' memory request. The formula is that of curve_py/rules/store_memory.py, which explains its
constants; tests/deploy/test_chart.py holds the two equal.
*/}}

{{/* The bytes of memory that a full store needs. Takes the bytes of `data`, `wal` and `cache`. The short peak of
     the WAL's replay is left out: a request is no limit, and it would double the request of a small store. */}}
{{- define "curve.storeMemoryBytes" -}}
{{- $mib := 1048576 -}}
{{- /* A constant in MiB per TiB is divided by 1048576, and one in MiB per GiB by 1024. */ -}}
{{- $base := mul 160 $mib -}}
{{- $map := div (mul .data 256) 1048576 -}}
{{- $checksums := div .data 1024 -}}
{{- $fits := or (eq .cache 0) (le $checksums .cache) -}}
{{- $journal := min (max (mul 16 $mib) (div (mul .data 128) 1048576)) (mul 512 $mib) -}}
{{- $overlay := div (mul .wal 28) 1024 -}}
{{- $serving := add ($fits | ternary $checksums .cache) $journal $overlay -}}
{{- $loading := add ($fits | ternary $checksums 0) (div (mul .data 180) 1048576) -}}
{{- add $base $map (max $serving $loading) -}}
{{- end -}}

{{/* The bytes of chunkserver.checksumCacheBytes, or nothing if it is empty. */}}
{{- define "curve.checksumCacheBytes" -}}
{{- $given := .Values.chunkserver.checksumCacheBytes -}}
{{- if not (or (kindIs "invalid" $given) (eq (toString $given) "")) -}}
{{- $bytes := kindIs "string" $given | ternary (include "curve.bytes" (dict "size" $given "bare" 1024)) $given | int64 -}}
{{- if and $bytes (lt $bytes 16777216) -}}
{{- fail (printf "chunkserver.checksumCacheBytes is %d bytes, which is too small. Give at least 16MiB, or 0 to keep all checksums in memory." $bytes) -}}
{{- end -}}
{{- $bytes -}}
{{- end -}}
{{- end -}}

{{/* What `memory: auto` stands for. It is never below 512Mi, the request of versions 0.1.0 and 0.2.0. */}}
{{- define "curve.chunkserverMemoryMib" -}}
{{- $mib := 1048576 -}}
{{- $values := .Values.chunkserver -}}
{{- /* A store whose size depends on the free space has at most 80GiB. */ -}}
{{- $data := include "curve.bytes" (dict "size" (include "curve.dataBytes" . | default "80GiB") "bare" 1024) | int64 -}}
{{- if eq $values.volumeMode "Block" -}}
{{- $data = include "curve.bytes" (dict "size" $values.storage "bare" 1000) | int64 -}}
{{- end -}}
{{- /* The chunkserver chooses the WAL's size, also with `Block`, where `logStorage` only has to hold it. */ -}}
{{- $wal := min (max (div $data 10) (mul 256 $mib)) (mul 16384 $mib) -}}
{{- $cache := include "curve.checksumCacheBytes" . | default (mul 1024 $mib) | int64 -}}
{{- /* A pool with one replica may fill any store, and keeps all its checksums. */ -}}
{{- range append (default list .Values.pools) (.Values.pool.create | ternary .Values.pool dict) -}}
{{- if eq (int .replicas) 1 }}{{ $cache = 0 }}{{ end -}}
{{- end -}}
{{- $bytes := include "curve.storeMemoryBytes" (dict "data" $data "wal" $wal "cache" $cache) | int64 -}}
{{- max 512 (div (add $bytes $mib -1) $mib) -}}
{{- end -}}

{{- define "curve.chunkserverResources" -}}
{{- $resources := deepCopy (default dict .Values.chunkserver.resources) -}}
{{- if eq (toString (default dict $resources.requests).memory) "auto" -}}
{{- $mib := include "curve.chunkserverMemoryMib" . | int64 -}}
{{- $_ := set $resources.requests "memory" (printf "%dMi" $mib) -}}
{{- /* Kubernetes refuses a request above the limit. */ -}}
{{- with (default dict $resources.limits).memory -}}
{{- $limit := kindIs "string" . | ternary (include "curve.bytes" (dict "size" . "bare" 1000)) . | int64 -}}
{{- if lt $limit (mul $mib 1048576) }}{{ $_ := set $resources.requests "memory" . }}{{ end -}}
{{- end -}}
{{- end -}}
{{- include "curve.serverResources" (dict "root" . "resources" $resources) -}}
{{- end -}}
