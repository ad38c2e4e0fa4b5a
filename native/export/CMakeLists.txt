curve_library(export SOURCES nbd_server.cc nbd_session.cc nbd_negotiation.cc nbd_transmission.cc
              nbd_device.cc DEPS client wire io base)
curve_library(nvme SOURCES nvme/authentication.cc nvme/connection.cc nvme/controller.cc
              nvme/namespace.cc nvme/pages.cc nvme/queue.cc nvme/subsystem.cc nvme/target.cc
              DEPS client wire io base PkgConfig::CRYPTO)
curve_library(virtio SOURCES vhost/chain.cc vhost/disk.cc vhost/guest_memory.cc vhost/inflight.cc
              vhost/queue.cc vhost/ring.cc vhost/shared_memory.cc DEPS base)
# What needs the kernel's devices, and so has no simulated loop.
curve_library(vhost SOURCES vhost/message.cc vhost/queue_set.cc vhost/server.cc vhost/session.cc
              DEPS virtio io base)
curve_library(ublk_control SOURCES ublk_control.cc DEPS PkgConfig::URING)
curve_library(devices SOURCES fuse_export.cc fuse_requests.cc apart.cc loop_device.cc device_node.cc volume_node.cc
              ublk_export.cc DEPS ublk_control export nvme vhost client wire io base)

curve_test(export_test
  SOURCES nbd_connections_test.cc nbd_server_test.cc nvme/target_test.cc
  DEPS export nvme io_sim)
curve_test(export_uring_test
  SOURCES fuse_export_test.cc loop_device_test.cc nbd_connections_test.cc nbd_device_test.cc
          nbd_server_test.cc
  DEPS export devices io_uring)
curve_test(vhost_test SOURCES vhost/requests_test.cc vhost/session_test.cc DEPS vhost io_uring)
if(CURVE_TESTS)
  curve_executable(nbd_ram_server SOURCES testing/nbd_ram_server.cc DEPS export io_uring)
  add_test(NAME nbd_tools_test COMMAND "${CMAKE_CURRENT_SOURCE_DIR}/nbd_tools_test.sh" $<TARGET_FILE:nbd_ram_server>)
  set_tests_properties(nbd_tools_test PROPERTIES TIMEOUT 120)
endif()
