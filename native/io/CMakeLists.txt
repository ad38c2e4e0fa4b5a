# The seam (headers only) and the real implementation; the simulated one is in native/sim.
curve_library(io DEPS base)
curve_library(io_uring SOURCES address.cc locked_memory.cc uring_loop.cc uring_file.cc uring_stream.cc
              uring_connect.cc uring_readiness.cc device_discard.cc nvme_commands.cc nvme_device.cc passthrough.cc
              uring_driver_command.cc file_activity.cc DEPS io base PkgConfig::URING Threads::Threads)
curve_test(io_test SOURCES address_test.cc file_test.cc loop_order_test.cc loop_test.cc stream_test.cc timer_heap_test.cc
           nvme_commands_test.cc passthrough_test.cc poll_policy_test.cc DEPS io_uring)
