set(raft_sources config.cc timers.cc group.cc group_follower.cc group_election.cc group_leader.cc group_replication.cc
    group_sync.cc group_ties.cc beats.cc host.cc)
curve_library(raft SOURCES ${raft_sources} DEPS base)
curve_test(raft_test
  SOURCES many_groups_test.cc quick_test.cc random_test.cc scenario_test.cc testing/scenario.cc
          testing/scenario_world.cc testing/world.cc testing/world_check.cc testing/world_load.cc
  DEPS raft)
if(CURVE_TESTS)
  # The same sources with deliberate bugs in them, which the randomized test has to notice.
  curve_test(raft_mutants_test SOURCES mutants_test.cc testing/world.cc testing/world_load.cc testing/world_check.cc testing/scenario.cc testing/scenario_world.cc
             ${raft_sources} DEPS base)
  target_compile_definitions(raft_mutants_test PRIVATE CURVE_MUTANTS)
  foreach(test raft_test raft_mutants_test)
    target_compile_definitions(${test} PRIVATE RAFT_TESTDATA="${CMAKE_CURRENT_SOURCE_DIR}/testdata")
  endforeach()
endif()
