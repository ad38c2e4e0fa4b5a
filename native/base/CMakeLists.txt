curve_library(base SOURCES status.cc types.cc buffer.cc crc32c.cc log.cc hmac.cc histogram.cc
              DEPS PkgConfig::CRYPTO)
curve_test(base_test SOURCES buffer_test.cc bytes_test.cc crc32c_test.cc hmac_test.cc histogram_test.cc
           log_test.cc placement_test.cc usual_time_test.cc DEPS base)
if(CURVE_TESTS)
  target_link_options(base_test PRIVATE LINKER:--wrap=getpagesize) # buffer_test.cc
endif()
