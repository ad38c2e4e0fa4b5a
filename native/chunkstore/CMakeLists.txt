curve_library(chunkstore SOURCES annex.cc block_io.cc block_space.cc cells.cc checkpoint.cc checksum_cache.cc checksums.cc chunkstore.cc delta_log.cc delta_replay.cc grow.cc layout.cc lost_pages.cc map_extents.cc metadata_check.cc open.cc packed_writes.cc page_map.cc repair.cc slot_fetch.cc prewriter.cc trimmer.cc DEPS base io)
curve_test(chunkstore_test
  SOURCES checksums_test.cc crash_test.cc failing_disk_test.cc grow_test.cc
  DEPS chunkstore io_sim)
curve_test(chunkstore_uring_test
  SOURCES annex_test.cc block_space_test.cc cells_test.cc chunkstore_test.cc damage_test.cc delta_log_test.cc
          map_extents_test.cc repair_test.cc
  DEPS chunkstore io_uring)
