# The simulated world (an implementation of native/io/io.h), and the simulation of the whole data plane on it.

curve_library(sim_content SOURCES progression.cc page.cc)
curve_library(io_sim UNITY
  SOURCES world.cc loop.cc standalone.cc disk.cc virtual_file.cc network.cc
  DEPS base io sim_content)

curve_test(world_test SOURCES world_test.cc ../io/loop_order_test.cc DEPS io_sim base)
curve_test(sim_disk_test SOURCES disk_test.cc page_test.cc DEPS io_sim base)
curve_test(sim_network_test SOURCES network_test.cc DEPS io_sim base)

# Checkers and workload know nothing of the system under test.
curve_library(sim_checkers SOURCES register_checker.cc DEPS base sim_content)
curve_test(register_checker_test SOURCES register_checker_test.cc DEPS sim_checkers)

# The simulation of the data plane.
curve_executable(curve_sim UNITY
  SOURCES main.cc runner.cc trial.cc minimize.cc plan.cc plan_changes.cc nemesis.cc attacks.cc
          replica_checker.cc hash_store.cc replica_simulation.cc store_checker.cc store_node.cc fencing_checker.cc
          workload.cc director.cc membership.cc convergence.cc content_checker.cc spine_simulation.cc
          cut_attempt.cc snapshot_checker.cc snapshot_director.cc snapshot_reader.cc trace_output.cc
          load_director.cc loader.cc reverter.cc
  DEPS sim_checkers copyset client replica chunkstore raft wal wire io_sim base)
curve_test(minimize_test SOURCES minimize_test.cc minimize.cc trial.cc plan.cc plan_changes.cc DEPS base)
