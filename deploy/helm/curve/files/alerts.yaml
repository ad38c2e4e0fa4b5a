# Prometheus alert rules for Curve; docs/guides/monitoring.md says how to load them. The chart's
# PrometheusRule is made from this file, and tests/deploy/test_alerts.py tests it.
#
# Each Curve cluster is one scrape job whose name begins with "curve". The chart replaces that
# matcher with the job of its release, so every selector must spell it the same way.
#
# Only the leading metaserver serves the metrics of the cluster and its pools. `max by` drops
# the labels that name the leader, and `last_over_time` bridges a change of leader, so that an alert
# neither resolves nor starts its wait again. Each `for` is longer than that bridge.
#
# The leader decides what is wrong, and exports it as curve_health_finding. An alert about a finding
# adds only a delay and labels. The two general alerts list the codes that have an alert of their own.
#
# A chunkserver in maintenance may be down. It raises no alert unless I/O stops or another one fails.
groups:
  - name: curve-health
    rules:
      - alert: CurveHealthError
        expr: |-
          max by (job, code, subject) (last_over_time(
            curve_health_finding{job=~"curve.*", severity="ERROR",
            code!~"copysets_without_leader|corruption_not_repaired|export_not_served|io_hangs",
            code!~"load_failed|load_waiting|pool_full|share_not_served"}[90s]))
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: The cluster reports the error {{ $labels.code }}.
          remedy: "`curve health` gives the cause and the remedy."
      - alert: CurveHealthWarning
        expr: |-
          max by (job, code, subject) (last_over_time(
            curve_health_finding{job=~"curve.*", severity="WARN",
            code!~"backup_damaged|backup_failed|backup_overdue|backup_waiting|chunkserver_down",
            code!~"chunkserver_failed|chunkserver_gone|chunkserver_maintenance|copysets_at_risk",
            code!~"copysets_degraded|corruption_found|disk_slow|export_cannot_move",
            code!~"failure_domain_shared|gateway_down|link_bad|memory_low|mirror_lagging",
            code!~"mirror_split|mirror_stopped|pool_nearly_full|quota_reached|recovery_stalled",
            code!~"one_copy|replicas_differ|scrub_overdue|share_nearly_full|shares_cannot_move"}[90s]))
          unless on (job, code, subject) (
            label_replace(
              last_over_time(curve_health_finding{job=~"curve.*", code="metaserver_down"}[90s]),
              "host", "$1", "subject", `\[?(.*?)\]?:\d+`)
            and on (job, host) last_over_time(curve_cluster_host_in_maintenance{job=~"curve.*"}[90s]))
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The cluster reports the warning {{ $labels.code }}.
          remedy: "`curve health` gives the cause and the remedy."
      - alert: CurveHealthNotEvaluated
        expr: |-
          max by (job) (last_over_time(curve_metaserver_serving{job=~"curve.*"}[90s])) == 1
          unless on (job) curve_health_status{job=~"curve.*"}
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: The leading metaserver exports no findings, so most alerts cannot fire.
          remedy: >-
            Run `curve health`, and read the leader's log.
      - alert: CurveMaintenanceLong
        expr: |-
          max by (job, subject) (last_over_time(
            curve_health_finding{job=~"curve.*", code="chunkserver_maintenance"}[90s]))
        for: 3h
        labels: { severity: warning }
        annotations:
          summary: Store {{ $labels.subject }} is still in maintenance, and is not rebuilt elsewhere.
          remedy: When the work is done, run `curve chunkserver maintenance off ID`.

  - name: curve-availability
    rules:
      - alert: CurveNotScraped
        expr: absent(up{job=~"curve.*"})
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Prometheus scrapes no Curve service, so no other Curve alert can fire.
          remedy: Check the scrape job or the PodMonitor. The job's name must match these rules.
      - alert: CurveServiceUnreachable
        expr: |-
          up{job=~"curve.*"} == 0
          unless on (job, instance) (
            label_replace(up{job=~"curve.*"}, "host", "$1", "instance", `\[?(.*?)\]?:\d+`)
            and on (job, host) last_over_time(curve_cluster_host_in_maintenance{job=~"curve.*"}[90s]))
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The Curve service at {{ $labels.instance }} does not answer scrapes.
          remedy: Read its log, and run `curve health`. If it runs, check `http_listen` and the firewall.
      - alert: CurveMetaserversWithoutLeader
        expr: |-
          count by (job) (up{job=~"curve.*"})
          unless on (job) curve_metaserver_serving{job=~"curve.*"} == 1
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: >-
            No metaserver leads. No volume can be created or attached, no replica is rebuilt, and
            the alerts about pools are silent.
          remedy: >-
            Bring a majority of the metaservers back. `curve health` says how, also if their disks
            are lost.
      - alert: CurveChunkserversNotUp
        expr: |-
          max by (job, state) (label_replace(last_over_time(
            curve_health_finding{job=~"curve.*", code=~"chunkserver_down|chunkserver_gone|chunkserver_failed"}[90s]),
            "state", "$1", "code", "chunkserver_(.*)"))
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Chunkservers are in the state {{ $labels.state }}.
          remedy: >-
            `curve health` names them. It gives the remedy, or says that the Kubernetes operator will
            replace them.
      - alert: CurveStoreOutOfService
        expr: curve_chunkserver_out_of_service{job=~"curve.*"} == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: The store of {{ $labels.instance }} has stopped serving.
          remedy: >-
            `curve health` gives the cause and the remedy.
      - alert: CurveChunkserversUnfit
        expr: |-
          max by (job) (last_over_time(
            curve_health_finding{job=~"curve.*", code=~"disk_slow|link_bad"}[90s]))
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: Chunkservers avoid leading, because of a slow disk or link.
          remedy: >-
            `curve health` names them. See "A slow disk or a bad link" in docs/guides/failures.md.
      - alert: CurveIoHangs
        expr: |-
          max by (job) (last_over_time(
            curve_health_finding{job=~"curve.*", code="io_hangs"}[90s]))
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: A request to a volume gets no answer.
          remedy: "`curve health` names the volume, and the disk or link that is suspected."
      - alert: CurveCopysetsDegraded
        expr: |-
          max by (job, pool) (label_replace(last_over_time(
            curve_health_finding{job=~"curve.*", code="copysets_degraded"}[90s]),
            "pool", "$1", "subject", "(.*)"))
          unless max by (job, pool) (last_over_time(
            curve_pool_copysets_degraded{job=~"curve.*"}[90s]))
          == max by (job, pool) (last_over_time(
            curve_pool_copysets_in_maintenance{job=~"curve.*"}[90s]))
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: Copysets of pool {{ $labels.pool }} lack a healthy replica.
          remedy: >-
            Run `curve health`. `curve task list` shows the rebuild or what it waits for. A cluster
            with no spare chunkserver needs a new one.
      - alert: CurveCopysetsAtRisk
        expr: |-
          max by (job, pool) (label_replace(last_over_time(
            curve_health_finding{job=~"curve.*", code="copysets_at_risk"}[90s]),
            "pool", "$1", "subject", "(.*)"))
          unless max by (job, pool) (last_over_time(
            curve_pool_copysets_degraded{job=~"curve.*"}[90s]))
          == max by (job, pool) (last_over_time(
            curve_pool_copysets_in_maintenance{job=~"curve.*"}[90s]))
        for: 30m
        labels: { severity: critical }
        annotations:
          summary: One more failure stops copysets of pool {{ $labels.pool }}.
          remedy: >-
            Stop no other chunkserver. Start the ones that `curve health` names, or add one so that
            their replicas can be rebuilt.
      - alert: CurveOneCopy
        expr: |-
          max by (job, pool) (label_replace(last_over_time(
            curve_health_finding{job=~"curve.*", code="one_copy"}[90s]),
            "pool", "$1", "subject", "(.*)"))
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: New writes to volumes of pool {{ $labels.pool }} are on one disk only.
          remedy: >-
            Start the chunkserver that `curve health` names, or add one. The metric
            curve_volume_one_copy_timestamp_seconds names the volumes, and since when.
      - alert: CurveCopysetsWithoutLeader
        expr: |-
          max by (job, pool) (label_replace(last_over_time(
            curve_health_finding{job=~"curve.*", code="copysets_without_leader"}[90s]),
            "pool", "$1", "subject", "(.*)"))
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: >-
            Copysets of pool {{ $labels.pool }} have no leader. Their I/O waits, and the volumes
            that use them cannot be attached.
          remedy: >-
            Start the chunkservers that `curve health` names. If their disks are lost, see "When a
            copyset has lost its majority" in docs/guides/recovery.md.
      - alert: CurveReplicasShareServer
        expr: |-
          max by (job, pool) (last_over_time(
            curve_pool_copysets_sharing_server{job=~"curve.*"}[90s])) > 0
          and max by (job, pool) (label_replace(last_over_time(
            curve_health_finding{job=~"curve.*", code="failure_domain_shared"}[90s]),
            "pool", "$1", "subject", "(.*)"))
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "Copysets of pool {{ $labels.pool }} with two replicas on a server: {{ $value }}."
          remedy: Start chunkservers on more servers. The replicas then move apart by themselves.
      - alert: CurveReplicasShareZone
        expr: |-
          max by (job, pool) (last_over_time(
            curve_pool_copysets_sharing_zone{job=~"curve.*"}[90s])) > 0
          and max by (job, pool) (label_replace(last_over_time(
            curve_health_finding{job=~"curve.*", code="failure_domain_shared"}[90s]),
            "pool", "$1", "subject", "(.*)"))
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "Copysets of pool {{ $labels.pool }} with two replicas in a zone: {{ $value }}."
          remedy: Start chunkservers in more zones. The replicas then move apart by themselves.
      - alert: CurveRecoveryStalled
        expr: |-
          max by (job) (last_over_time(
            curve_health_finding{job=~"curve.*", code="recovery_stalled"}[90s]))
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: Replicas are to be rebuilt or moved, but cannot be or make no progress.
          remedy: "`curve task list` says what each move waits for."

  - name: curve-space
    rules:
      - alert: CurvePoolFillingUp
        expr: |-
          max by (job, pool) (last_over_time(curve_pool_fill_ratio{job=~"curve.*"}[90s])) > 0.6
          and predict_linear(
            max by (job, pool) (curve_pool_fill_ratio{job=~"curve.*"})[6h:5m], 24 * 3600) > 1
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: At its recent rate, a store of pool {{ $labels.pool }} is full within a day.
          remedy: >-
            Add a chunkserver, or delete volumes or files (outside Kubernetes, then run fstrim).
      - alert: CurvePoolNearlyFull
        expr: |-
          max by (job, pool) (label_replace(last_over_time(
            curve_health_finding{job=~"curve.*", code="pool_nearly_full"}[90s]),
            "pool", "$1", "subject", "(.*)"))
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A store of pool {{ $labels.pool }} is nearly full.
          remedy: >-
            Add a chunkserver, or delete volumes or files (outside Kubernetes, then run fstrim).
      - alert: CurveQuotaReached
        expr: |-
          max by (job, subject) (last_over_time(
            curve_health_finding{job=~"curve.*", code="quota_reached"}[90s]))
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: >-
            The project or pool {{ $labels.subject }} has reached its quota of used space, so its
            snapshots are refused.
          remedy: Delete snapshots or volumes, purge the trash, or raise the quota.
      - alert: CurvePoolFull
        expr: |-
          max by (job, pool) (label_replace(last_over_time(
            curve_health_finding{job=~"curve.*", code="pool_full"}[90s]),
            "pool", "$1", "subject", "(.*)"))
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: Pool {{ $labels.pool }} is full, and writes to new blocks fail.
          remedy: >-
            Delete volumes, add a chunkserver, or run `curve volume headroom NAME` and then delete
            files (outside Kubernetes, then run fstrim).
      - alert: CurveFenceSpaceLow
        expr: |-
          curve_chunkserver_fence_bytes{job=~"curve.*"}
          / curve_chunkserver_fence_bytes_max{job=~"curve.*"} > 0.85
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: The store of {{ $labels.instance }} is close to its limit of volumes.
          remedy: Run `curve health`, and follow the remedy of its finding about the checkpoint.
      - alert: CurveMemoryLow
        expr: |-
          max by (job) (last_over_time(
            curve_health_finding{job=~"curve.*", code="memory_low"}[90s]))
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Chunkservers will soon need more memory than they can get.
          remedy: >-
            `curve health` names them. Add memory or raise their limit, or add chunkservers on other
            hosts. See "Memory" in docs/guides/sizing.md.

  - name: curve-integrity
    rules:
      - alert: CurveCorruptionFound
        expr: |-
          max by (job, kind) (last_over_time(
            curve_cluster_scrub_findings{job=~"curve.*", kind!="repairs_failed"}[90s])) > 0
          and on (job) max by (job) (last_over_time(
            curve_health_finding{job=~"curve.*", code=~"corruption_found|replicas_differ"}[90s]))
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "A scrub or a read has found corruption ({{ $labels.kind }}: {{ $value }})."
          remedy: >-
            `curve health` names the store. Check its disk, and run `curve scrub start --store ID`;
            a clean pass ends this alert. See "Corruption" in docs/guides/failures.md.
      - alert: CurveCorruptionNotRepaired
        expr: |-
          max by (job) (last_over_time(
            curve_health_finding{job=~"curve.*", code="corruption_not_repaired"}[90s]))
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: No other replica could supply some corrupt sectors.
          remedy: >-
            Bring all chunkservers up. `curve health` names the volumes. See "Lost sectors" in
            docs/guides/failures.md.
      - alert: CurveScrubOverdue
        expr: |-
          max by (job, store) (label_replace(last_over_time(
            curve_health_finding{job=~"curve.*", code="scrub_overdue"}[90s]),
            "store", "$1", "subject", "(.*)"))
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: The scrub of store {{ $labels.store }} has missed its interval.
          remedy: >-
            `curve scrub status` shows its progress, and `curve health` names the remedy.

  - name: curve-volumes
    rules:
      - alert: CurveDeviceLost
        expr: curve_agent_devices{job=~"curve.*", state="lost"} > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Devices of the agent at {{ $labels.instance }} that fail all I/O: {{ $value }}."
          remedy: >-
            The agent's log gives the reason. Unmount and detach each lost device, and attach it
            again; on Kubernetes, delete the Pod that uses it.
      - alert: CurveVolumeErrors
        expr: increase(curve_client_errors_total{job=~"curve.*"}[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: Requests to volume {{ $labels.volume }} have failed at {{ $labels.instance }}.
          remedy: >-
            Run `curve health`. The usual causes are a full pool and an attachment that another
            node has taken over. Check the file system afterwards.
      - alert: CurveVolumeStalled
        expr: |-
          min_over_time(curve_client_inflight{job=~"curve.*"}[3m]) > 0
          and rate(curve_client_reads_total{job=~"curve.*"}[3m]) == 0
          and rate(curve_client_writes_total{job=~"curve.*"}[3m]) == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: I/O of volume {{ $labels.volume }} at {{ $labels.instance }} waits without end.
          remedy: >-
            Run `curve health`. If the cluster is healthy, check that this machine reaches the data
            port of every chunkserver.

  - name: curve-shares
    rules:
      - alert: CurveShareNotServed
        expr: |-
          max by (job, share) (label_replace(last_over_time(
            curve_health_finding{job=~"curve.*", code="share_not_served"}[90s]),
            "share", "$1", "subject", "(.*)"))
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: Share {{ $labels.share }} is not served, and the I/O of its clients waits.
          remedy: >-
            `curve share show NAME` gives the cause. Start a share server if none is up, or read the
            log of the one that fails.
      - alert: CurveShareNearlyFull
        expr: |-
          max by (job, share) (label_replace(last_over_time(
            curve_health_finding{job=~"curve.*", code="share_nearly_full"}[90s]),
            "share", "$1", "subject", "(.*)"))
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Share {{ $labels.share }} has little space or few inodes left.
          remedy: >-
            Delete files, or grow the share: raise the request of its claim, or run `curve share
            resize NAME SIZE`.
      # An upgrade of three share servers moves a share up to three times.
      - alert: CurveShareMovesOften
        expr: |-
          increase(max by (job, share) (curve_share_takeovers_total{job=~"curve.*"})[30m:1m]) > 5
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Share {{ $labels.share }} keeps moving between servers, and each move pauses it.
          remedy: >-
            Read the share servers' logs. If they miss heartbeats under load, give them more CPU, or
            raise the metaservers' `share_failover_seconds`.
      - alert: CurveSharesWithoutSpareServer
        expr: |-
          max by (job) (last_over_time(
            curve_health_finding{job=~"curve.*", code="shares_cannot_move"}[90s]))
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: Only one share server is up, so no other can take its shares over.
          remedy: >-
            Start a share server on another node. On Kubernetes, raise `shares.replicas`, or delete
            a Pod that stands by beside another.

  - name: curve-gateways
    rules:
      - alert: CurveGatewayDown
        expr: |-
          max by (job, gateway) (label_replace(last_over_time(
            curve_health_finding{job=~"curve.*", code="gateway_down"}[90s]),
            "gateway", "$1", "subject", "(.*)"))
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Gateway {{ $labels.gateway }} is down.
          remedy: "`curve health` gives the remedy."
      - alert: CurveExportNotServed
        expr: |-
          max by (job, volume) (label_replace(last_over_time(
            curve_health_finding{job=~"curve.*", code="export_not_served"}[90s]),
            "volume", "$1", "subject", "(.*)"))
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: No gateway serves volume {{ $labels.volume }}, and the I/O of its hosts waits.
          remedy: >-
            `curve gateway show VOLUME` gives the cause. Start one of its gateways, or read the log
            of the one that fails.
      - alert: CurveExportWithoutStandby
        expr: |-
          max by (job, volume) (label_replace(last_over_time(
            curve_health_finding{job=~"curve.*", code="export_cannot_move"}[90s]),
            "volume", "$1", "subject", "(.*)"))
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: Only one gateway of volume {{ $labels.volume }} is up, so none can take over.
          remedy: >-
            `curve gateway show VOLUME` lists its gateways. Start the one that is down, or add a
            second one.
      - alert: CurveExportMovesOften
        expr: |-
          increase(max by (job, volume) (curve_export_failovers_total{job=~"curve.*"})[30m:1m]) > 5
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Volume {{ $labels.volume }} keeps moving between gateways, which pauses its I/O.
          remedy: >-
            Read the gateways' logs. If they miss heartbeats under load, give them more CPU, or
            raise the metaservers' `gateway_failover_seconds`.

  - name: curve-transfers
    rules:
      - alert: CurveTransferFailed
        expr: |-
          max by (job, kind) (label_replace(last_over_time(
            curve_health_finding{job=~"curve.*", code=~"backup_failed|load_failed"}[90s]),
            "kind", "$1", "code", "(.*)_failed"))
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A {{ $labels.kind }} task has failed.
          remedy: >-
            `curve health` gives the cause. After a failed load, reads of the missing data fail.
      - alert: CurveLoadStalled
        expr: |-
          max by (job) (last_over_time(
            curve_health_finding{job=~"curve.*", code="load_waiting"}[90s]))
          or max by (job) (last_over_time(
            curve_cluster_transfers{job=~"curve.*", kind="load", state="queued"}[90s])) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: A volume is not being loaded, and reads of its missing data wait.
          remedy: >-
            `curve task list` gives the cause. Make the source reachable, or start a worker.
      - alert: CurveBackupStalled
        expr: |-
          max by (job) (last_over_time(
            curve_health_finding{job=~"curve.*", code="backup_waiting"}[90s]))
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: A backup keeps waiting for its repository or its snapshot.
          remedy: >-
            `curve task list` gives the cause. The backup continues by itself once that is removed.
      - alert: CurveMirrorLagging
        expr: |-
          max by (job, mirror) (label_replace(last_over_time(
            curve_health_finding{job=~"curve.*", code="mirror_lagging"}[90s]),
            "mirror", "$1", "subject", "(.*)"))
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The standby of mirror {{ $labels.mirror }} is behind by several intervals.
          remedy: >-
            `curve mirror show` in both clusters says what the mirror waits for.
      - alert: CurveMirrorStopped
        expr: |-
          max by (job, mirror) (label_replace(last_over_time(
            curve_health_finding{job=~"curve.*", code=~"mirror_split|mirror_stopped"}[90s]),
            "mirror", "$1", "subject", "(.*)"))
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Mirror {{ $labels.mirror }} has stopped, and waits for an operator.
          remedy: >-
            `curve health` gives the cause and the remedy.
      - alert: CurveBackupsDamaged
        expr: |-
          max by (job) (last_over_time(
            curve_health_finding{job=~"curve.*", code="backup_damaged"}[90s]))
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: A backup needs an object that is missing or corrupt.
          remedy: >-
            `curve health` names it. Check the repository's storage, and repair or delete the backup.
      - alert: CurveBackupsOverdue
        expr: |-
          max by (job) (last_over_time(
            curve_health_finding{job=~"curve.*", code="backup_overdue"}[90s]))
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: A schedule has not completed a backup in time.
          remedy: >-
            `curve health` names it. Check that a worker runs. If backups take longer than their
            interval, raise their rate limit or add workers.

  # These count volumes by pool, so that one mistake raises one alert. The first two end by
  # themselves after a day, because a volume may be unprotected on purpose. A new leader needs some
  # minutes for the metrics of many volumes.
  - name: curve-protection
    rules:
      - alert: CurveVolumesLostProtection
        expr: |-
          count by (job, pool) (
            max by (job, pool, volume) (last_over_time(
              curve_volume_protection{job=~"curve.*", state=~"unprotected|snapshots_only"}[5m]))
            and on (job, volume) last_over_time(
              curve_volume_protection{job=~"curve.*", state="protected"}[5m] offset 1d))
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "Volumes of pool {{ $labels.pool }} that are no longer backed up or mirrored: {{ $value }}."
          remedy: >-
            `curve protection` lists them. Check their labels and the selectors of the policies.
      - alert: CurveNewVolumesUnprotected
        expr: |-
          count by (job, pool) (
            max by (job, pool, volume) (last_over_time(
              curve_volume_protection{job=~"curve.*", state="unprotected"}[5m]))
            and on (job, volume) last_over_time(
              curve_volume_protection{job=~"curve.*", state="unprotected"}[5m] offset 1d)
            and on (job, volume) last_over_time(curve_volume_used_bytes{job=~"curve.*"}[5m]) > 0
            unless on (job, volume) last_over_time(
              curve_volume_protection{job=~"curve.*"}[5m] offset 2d))
          and 2 * count by (job, pool) (max by (job, pool, volume) (last_over_time(
            curve_volume_protection{job=~"curve.*", state="protected"}[5m])))
          > count by (job, pool) (max by (job, pool, volume) (last_over_time(
            curve_volume_protection{job=~"curve.*"}[5m])))
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "New, unprotected volumes in the mostly protected pool {{ $labels.pool }}: {{ $value }}."
          remedy: >-
            `curve protection --state unprotected` lists them. Let a policy select those that matter.
      - alert: CurveBackupsOld
        expr: |-
          count by (job, pool) (
            time() - max by (job, pool, volume) (last_over_time(
              curve_volume_last_backup_timestamp_seconds{job=~"curve.*"}[5m])) > 7 * 86400
            and on (job, volume) last_over_time(
              curve_volume_protection{job=~"curve.*", state="failing"}[5m]))
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "Volumes of pool {{ $labels.pool }} with failing protection and a week-old backup: {{ $value }}."
          remedy: "`curve protection --state failing` gives the cause for each."
