# The simulated world (an implementation of native/io/io.h), and the simulation of the whole data plane on it.

curve_library(sim_content SOURCES progression.cc page.cc)
curve_library(io_sim
  SOURCES world.cc loop.cc standalone.cc disk.cc virtual_file.cc network.cc
  DEPS base io sim_content)

# Checkers and workload know nothing of the system under test.
curve_library(sim_checkers SOURCES register_checker.cc DEPS base sim_content)

# The simulation of the data plane.
curve_executable(curve_sim
  SOURCES main.cc runner.cc trial.cc minimize.cc plan.cc plan_changes.cc nemesis.cc attacks.cc
          replica_checker.cc hash_store.cc replica_simulation.cc store_checker.cc store_node.cc fencing_checker.cc
          workload.cc director.cc membership.cc convergence.cc outages.cc content_checker.cc spine_simulation.cc
          cut_attempt.cc snapshot_checker.cc snapshot_director.cc snapshot_reader.cc trace_output.cc
          load_director.cc loader.cc lost_sectors.cc reverter.cc space_checker.cc bad_pages.cc tie_director.cc
  DEPS sim_checkers copyset client replica chunkstore raft wal wire io_sim base)

curve_test(sim_test
  SOURCES ../io/loop_order_test.cc disk_test.cc minimize.cc minimize_test.cc network_test.cc
          page_test.cc plan.cc plan_changes.cc register_checker_test.cc trial.cc world_test.cc
  DEPS sim_checkers io_sim)

# Every simulated byte passes through these small libraries, so they repay optimization and inline
# checks.
if(CURVE_SANITIZE AND CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
  foreach(library IN ITEMS curve_base curve_sim_content curve_io_sim)
    target_compile_options(${library} PRIVATE -O1
                           --param=asan-instrumentation-with-call-threshold=7000)
  endforeach()
endif()
