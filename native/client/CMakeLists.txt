curve_library(client UNITY SOURCES volume_client.cc volume_map.cc split.cc routing.cc link.cc link_tests.cc throttle.cc DEPS wire io base)
curve_test(volume_map_test SOURCES volume_map_test.cc DEPS client io_sim)
curve_test(volume_client_test SOURCES volume_client_test.cc DEPS client io_uring)
curve_test(volume_client_sim_test SOURCES volume_client_test.cc silent_store_test.cc throttle_test.cc DEPS client io_sim)
