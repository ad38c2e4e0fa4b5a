curve_library(wire SOURCES access.cc connection.cc frame_assembler.cc handshake.cc ticket.cc
              tls.cc tls_records.cc transmit_queue.cc DEPS base io PkgConfig::SSL)

curve_test(wire_test
  SOURCES connection_test.cc frame_test.cc tls_test.cc
  DEPS wire io_sim)
curve_test(wire_uring_test
  SOURCES connection_test.cc
  DEPS wire io_uring)
