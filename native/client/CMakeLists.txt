curve_library(client SOURCES volume_client.cc volume_map.cc split.cc skipping.cc routing.cc moving.cc link.cc link_tests.cc near_reads.cc throttle.cc DEPS wire io base)

curve_test(client_test
  SOURCES moving_test.cc near_table_test.cc silent_store_test.cc skipping_test.cc status_bits_test.cc throttle_test.cc volume_client_test.cc volume_map_test.cc
  DEPS client io_sim)
curve_test(client_uring_test
  SOURCES volume_client_test.cc
  DEPS client io_uring)
