# The write-ahead log of one store; docs/formats/wal.md.

curve_library(wal
  SOURCES wal.cc space.cc reads.cc read_cache.cc recovery.cc log_reader.cc format.cc group_log.cc
  DEPS base io)

curve_test(wal_test
  SOURCES crash_matrix_test.cc group_log_test.cc read_cache_test.cc recovery_test.cc
          wal_fuzz_test.cc wal_test.cc
  DEPS wal io_sim)
curve_test(wal_uring_test
  SOURCES wal_io_test.cc
  DEPS wal io_uring)
