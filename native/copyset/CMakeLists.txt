curve_library(copyset UNITY
  SOURCES inflate.cc inspect.cc store_node.cc
          state/apply.cc state/fences.cc state/layers.cc state/overlay.cc
          sectors/direct_writes.cc sectors/reader.cc sectors/view.cc
          repair/repair.cc repair/responder.cc
          space/fence_space.cc space/follower_space.cc space/headroom.cc space/reservations.cc space/wait_queue.cc
          flush/backpressure.cc flush/block_writer.cc flush/checkpoint_records.cc flush/flusher.cc flush/log_window.cc flush/plan.cc flush/unmapper.cc
          backfill/journal.cc backfill/plan.cc backfill/source.cc backfill/target.cc
          layers/description.cc layers/jobs.cc layers/mover.cc layers/usage.cc layers/write_holds.cc
          fitness/disk_gauge.cc fitness/fitness.cc
          frontend/fair_queues.cc frontend/frontend.cc frontend/load_waits.cc frontend/merges.cc frontend/reads.cc frontend/sessions.cc frontend/trace.cc frontend/writes.cc
          scrub/comparisons.cc scrub/reconciler.cc scrub/restorer.cc scrub/scrubber.cc scrub/volume_checks.cc
          control/fencing.cc control/layer_orders.cc control/membership.cc
          server/device_watchdog.cc server/listener.cc server/parts.cc server/recovery.cc server/server.cc server/status.cc
  DEPS replica chunkstore wal wire raft io base)
curve_test(spine_test SOURCES server/spine_test.cc DEPS copyset client io_uring)
curve_test(repair_test SOURCES repair/repair_test.cc DEPS copyset client io_uring)
curve_test(repair_load_test SOURCES repair/repair_load_test.cc DEPS copyset client io_sim)
curve_test(scrub_test SOURCES scrub/scrub_test.cc DEPS copyset client io_sim)
curve_test(store_format_test SOURCES server/format_test.cc DEPS copyset io_sim)
curve_test(external_test SOURCES sectors/external_test.cc DEPS copyset client io_uring)
curve_test(membership_test SOURCES control/membership_test.cc DEPS copyset client io_uring)
curve_test(budget_test SOURCES backfill/budget_test.cc DEPS base)
curve_test(fences_test SOURCES state/fences_test.cc state/fences.cc DEPS base)
curve_test(layers_test SOURCES control/pruning_test.cc layers/layers_test.cc layers/loading_test.cc layers/packing_test.cc state/layers_table_test.cc DEPS copyset client io_sim)
curve_test(fill_test SOURCES backfill/fill_test.cc DEPS copyset client io_sim)
curve_test(background_test SOURCES flush/background_test.cc DEPS copyset client io_sim)
curve_test(links_test SOURCES server/links_test.cc DEPS copyset client io_sim)
curve_test(revert_test SOURCES server/revert_test.cc frontend/rounds_test.cc DEPS copyset client io_sim)
curve_test(log_room_test SOURCES space/log_room_test.cc frontend/fair_queues_test.cc DEPS copyset client io_sim)
curve_test(silent_device_test SOURCES server/silent_device_test.cc DEPS copyset client io_sim)
curve_test(fitness_test SOURCES fitness/fitness_test.cc DEPS copyset client io_sim)
curve_test(log_damage_test SOURCES server/log_damage_test.cc DEPS copyset client io_sim)
curve_test(refill_test SOURCES backfill/refill_test.cc DEPS copyset client io_sim)
curve_test(write_off_test SOURCES control/write_off_test.cc DEPS copyset client io_sim)
curve_test(limits_test SOURCES space/limits_test.cc DEPS copyset client io_sim)
curve_test(headroom_test SOURCES space/headroom_test.cc DEPS copyset client io_sim)
curve_test(overlay_test SOURCES state/overlay_test.cc DEPS copyset io_sim)
curve_test(space_test SOURCES space/space_test.cc DEPS copyset client io_uring)
curve_test(trace_test SOURCES frontend/trace_test.cc DEPS copyset client io_uring)
curve_test(io_meter_test SOURCES frontend/io_meter_test.cc DEPS base)
