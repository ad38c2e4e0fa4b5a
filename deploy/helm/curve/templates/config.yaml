{{- /* The operator knows by the exit code that the claim is empty (kube_operator/places.py). */ -}}
{{- define "curve.awaitPermit" -}}
trap 'exit 143' TERM
tries=0
until [ "$(cat "$FORMAT_PERMIT")" = true ]; do
  if [ $((tries += 1)) -gt 30 ]; then
    echo "There is no data on this claim, and the operator has not permitted an empty start. Check that the" \
      "data disk of ${NODE_NAME:-this node} is mounted. If it is lost, see docs/guides/kubernetes-recovering.md." >&2
    exit 66
  fi
  sleep 1
done
{{- end -}}
{{- $name := include "curve.name" . -}}
apiVersion: v1
kind: ConfigMap
metadata:
  # During an upgrade, a container of the earlier version may restart with these files. Whatever its
  # programs would refuse is in the Pod's own specification, or depends on a variable that is set there.
  #
  name: {{ $name }}-config
  namespace: {{ $.Release.Namespace }}
  labels: {{- include "curve.labels" . | nindent 4 }}
data:
  # Peers are dialled by number: each metaserver has a Service of its own, whose address stays. So is
  # who leads, which followers tell everybody: agents on hosts do not know the cluster's names.
  metaserver.sh: |
    set -eu
    # This comes first, because people run `curve health` here while the metaserver waits.
    if [ -n "${KEYRING_FILE:-}" ]; then ln -sf "$KEYRING_FILE" /run/curve/secret
    else (umask 077; cat /etc/curve/secret/secret > /run/curve/secret); fi
    ordinal=${POD_NAME##*-}
    number() {
      found=$(getent ahosts "$1" | head -n 1 | cut -d ' ' -f 1)
      case $found in
        "") echo "The cluster's DNS does not know the Service $1." >&2; exit 1 ;;
        *:*) echo "[$found]" ;;
        *) echo "$found" ;;
      esac
    }
    # The operator gives a replaced metaserver another id than the chart's. Its volume keeps that too.
    identity() {
      if [ "$1" = "$ordinal" ] && [ -e /data/node-id ]; then cat /data/node-id
      elif [ -e "/etc/curve/founding/$2" ]; then cat "/etc/curve/founding/$2"
      else echo "$2"; fi
    }
    service=$(number {{ $name }}-metaserver-0.{{ .Release.Namespace }}.svc)
    case $service${POD_IP:-} in *:*) any='[::]' ;; *) any=0.0.0.0 ;; esac
    {
      echo 'secret_file = "/run/curve/secret"'
      echo 'data_dir = "/data/meta"'
      echo "grpc_listen = \"$any:7101\""
      echo "peer_listen = \"$any:7201\""
      echo "http_listen = \"$any:7301\""
      echo 'cluster_id = {{ include "curve.uuid" (dict "root" . "what" "cluster") | quote }}'
      echo 'cluster_name = {{ $name | quote }}'
      echo 'wal_bytes = {{ .Values.metaserver.walBytes | quote }}'
      case $ordinal in
      {{- range $i := until (int .Values.metaserver.replicas) }}
      {{ $i }}) given={{ include "curve.metaserverId" (dict "root" $ "i" $i) }} ;;
      {{- end }}
      esac
      own=$(identity "$ordinal" "$given")
      echo "node_id = \"$own\""
      {{- range $i := until (int .Values.metaserver.replicas) }}
      {{- $host := printf "%s-metaserver-%d.%s.svc" $name $i $.Release.Namespace }}
      echo '[[members]]'
      echo "node_id = \"$(identity {{ $i }} {{ include "curve.metaserverId" (dict "root" $ "i" $i) }})\""
      address=$(number {{ $host }})
      echo "peer_address = \"$address:7201\""
      echo "grpc_address = \"$address:7101\""
      {{- end }}
    } > /run/curve/metaserver.toml
    mkdir -p /data/meta
    # How an empty directory begins (R1); wal.new is what a first start leaves that was cut off.
    first={{ with include "curve.recovery" . }}--{{ . }}{{ end }}
    {{- range $ordinal, $times := .Values.metaserver.joined }}
    {{- if and (int $times) (not (include "curve.recovery" $)) }}
    [ "$ordinal" != {{ $ordinal }} ] || first=--join
    {{- end }}
    {{- end }}
    {{- if not (include "curve.recovery" .) }}
    [ "$own" = "$given" ] || first=--join
    {{- end }}
    if ls -A /data/meta | grep -qvx -e 'wal\.new' -e awaiting-restore -e 'instance\..*'; then
      first=
    elif [ -n "${FOUNDING_RECORD:-}" ] && [ "$first" != --rescue ] && [ "$first" != --restore ]; then
      trap 'exit 143' TERM
      curve-operator await-founding --token-file /data/founding-token --record-file "$FOUNDING_RECORD" \
        --pod-ip "$POD_IP" --http-port 7301 &
      if wait $!; then first=--bootstrap; elif [ $? != 3 ]; then exit 1; fi
      if [ "$first" != --bootstrap ] && [ -n "${FORMAT_PERMIT:-}" ]; then
        {{- include "curve.awaitPermit" . | nindent 8 }}
        if grep -qsx "$own" /etc/curve/founding/restoring; then first=--restore; fi
      fi
    fi
    if [ -n "$first" ] && [ "$own" != "$given" ]; then echo "$own" > /data/id.new; sync /data/id.new; mv /data/id.new /data/node-id; fi
    # The token is spent as soon as the metaserver has a log.
    (until [ -e /data/meta/wal ]; do sleep 0.2; done; rm -f /data/founding-token) &
    umask 077
    exec curve-metaserver --config /run/curve/metaserver.toml $first
  chunkserver.sh: |
    set -eu
    umask 077
    if [ -n "${KEYRING_FILE:-}" ]; then ln -sf "$KEYRING_FILE" /run/curve/secret
    else cat /etc/curve/secret/secret > /run/curve/secret; fi
    case $POD_IP in *:*) any='[::]' own="[$POD_IP]" ;; *) any=0.0.0.0 own=$POD_IP ;; esac
    {
      echo 'secret_file = "/run/curve/secret"'
      echo 'store_path = "/data/store"'
      echo "data_listen = \"$any:7401\""
      echo "data_advertise = \"$own:7401\""
      echo "admin_listen = \"$any:7501\""
      echo "admin_advertise = \"$own:7501\""
      echo "http_listen = \"$any:7601\""
      echo 'metaservers = {{ include "curve.metaservers" . }}'
      echo "zone = \"$ZONE\""
      echo "server = \"$NODE_NAME\""
      echo 'cluster_id = {{ include "curve.uuid" (dict "root" . "what" "cluster") | quote }}'
      {{- if eq .Values.chunkserver.volumeMode "Block" }}
      echo 'data_device = "/dev/curve-data"'
      {{- else if include "curve.dataBytes" . }}
      echo 'data_bytes = {{ include "curve.dataBytes" . | quote }}'
      {{- else }}
      {{- $stores := max 1 (include "curve.chunkserverCount" .) }}
      {{- $nodes := include "curve.nodeCount" . | int | default 3 }}
      # The new stores of a node share half of its free space, each between 256 MiB and 80 GiB.
      mib=$(( $(df --output=avail --block-size=1M /data | tail -n 1) / 2 / {{ max (div (add $stores $nodes -1) $nodes) (include "curve.storesPerDisk" .) }} ))
      [ -e /data/store/identity.json ] || echo "data_bytes = \"$(( mib < 256 ? 256 : mib > 81920 ? 81920 : mib / 64 * 64 ))MiB\""
      {{- end }}
      [ -z "${CHECKSUM_CACHE_BYTES:-}" ] || echo "options = { checksum_cache_bytes = $CHECKSUM_CACHE_BYTES }"
    } > /run/curve/chunkserver.toml
    # An empty directory is a new claim, or a disk that is not mounted. The operator knows which.
    if [ -n "${FORMAT_PERMIT:-}" ] && [ ! -e /data/store/identity.json ] && [ ! -e /data/store/wal ]; then
      {{- include "curve.awaitPermit" . | nindent 6 }}
    fi
    exec curve-chunkserver --config /run/curve/chunkserver.toml
  agent.toml: |
    directory = {{ .Values.csi.agentDir | quote }}
    secret_file = "/run/curve/secret"
    metaservers = {{ include "curve.metaservers" . }}
  csi.toml: |
    endpoint = "unix:///csi/csi.sock"
    secret_file = "/run/curve/secret"
    metaservers = {{ include "curve.metaservers" . }}
    driver_name = {{ .Values.csi.driverName | quote }}
    agent_socket = {{ printf "%s/agent.sock" .Values.csi.agentDir | quote }}
    volumes_max = {{ int .Values.csi.volumesMax }}
  share-server.toml: |
    secret_file = "/run/curve/secret"
    metaservers = {{ include "curve.metaservers" . }}
    agent_socket = {{ printf "%s/agent.sock" .Values.csi.agentDir | quote }}
  gateway.toml: |
    secret_file = "/run/curve/secret"
    metaservers = {{ include "curve.metaservers" . }}
