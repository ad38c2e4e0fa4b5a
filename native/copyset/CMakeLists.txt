curve_library(copyset
  SOURCES inflate.cc inspect.cc store_node.cc
          state/apply.cc state/fences.cc state/grants.cc state/layers.cc state/overlay.cc
          sectors/direct_writes.cc sectors/reader.cc sectors/view.cc
          repair/repair.cc repair/responder.cc repair/unreadable.cc
          space/fence_space.cc space/follower_space.cc space/full_stores.cc space/headroom.cc space/reservations.cc space/shortage.cc space/wait_queue.cc
          flush/backpressure.cc flush/block_writer.cc flush/checkpoint_records.cc flush/flusher.cc flush/log_window.cc flush/plan.cc flush/unmapper.cc
          backfill/journal.cc backfill/page_refills.cc backfill/plan.cc backfill/source.cc backfill/target.cc
          layers/census.cc
          layers/description.cc layers/jobs.cc layers/mover.cc layers/usage.cc layers/write_holds.cc
          fitness/disk_gauge.cc fitness/fitness.cc
          frontend/fair_queues.cc frontend/frontend.cc frontend/load_waits.cc frontend/merges.cc frontend/reads.cc frontend/sessions.cc frontend/trace.cc frontend/writes.cc
          scrub/chunk_digest.cc scrub/comparisons.cc scrub/reconciler.cc scrub/restorer.cc scrub/scrubber.cc scrub/volume_checks.cc
          control/fencing.cc control/layer_orders.cc control/membership.cc control/ties.cc
          server/device_watchdog.cc server/listener.cc server/parts.cc server/recovery.cc server/server.cc server/status.cc
  DEPS replica chunkstore wal wire raft io base)

curve_test(copyset_test
  SOURCES backfill/budget_test.cc backfill/fill_test.cc backfill/journal_test.cc backfill/page_refills_test.cc
          backfill/job_pace_test.cc backfill/refill_test.cc
          control/membership_test.cc control/pruning_test.cc control/ties_test.cc control/write_off_test.cc
          fitness/fitness_test.cc flush/background_test.cc frontend/fair_queues_test.cc
          frontend/io_meter_test.cc frontend/near_test.cc frontend/rounds_test.cc frontend/skipping_test.cc layers/layers_test.cc
          layers/loading_test.cc layers/packing_test.cc repair/repair_load_test.cc
          repair/repair_test.cc repair/unreadable_test.cc
          scrub/scrub_test.cc sectors/reader_test.cc server/catch_up_test.cc
          server/format_test.cc server/links_test.cc
          server/log_damage_test.cc server/revert_test.cc server/silent_device_test.cc server/start_memory_test.cc
          space/full_stores_test.cc space/headroom_test.cc space/limits_test.cc space/log_room_test.cc state/fences_test.cc
          state/layers_table_test.cc state/overlay_test.cc
  DEPS copyset client io_sim)
curve_test(copyset_uring_test
  SOURCES frontend/trace_test.cc sectors/external_test.cc server/spine_test.cc space/space_test.cc
  DEPS copyset client io_uring)
