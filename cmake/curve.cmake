# How a directory of native/ declares what it builds. DEPS are short names of our own libraries
# (`base` means curve_base) or targets with a namespace (PkgConfig::URING, Threads::Threads).

function(_curve_link target visibility)
  foreach(dependency IN LISTS ARGN)
    if(dependency MATCHES "^curve_" OR NOT dependency MATCHES "^[a-z][a-z0-9_]*$")
      target_link_libraries(${target} ${visibility} ${dependency})
    else()
      target_link_libraries(${target} ${visibility} curve_${dependency})
    endif()
  endforeach()
endfunction()

# Compiles the sources of a target as one file, so that their headers are parsed and their templates
# are instantiated once. Names that are private to a file must be unique within the target.
function(_curve_unity target)
  set_target_properties(${target} PROPERTIES UNITY_BUILD ON UNITY_BUILD_BATCH_SIZE 0)
  # gcc takes the included sources for headers, where a file-private type would be a mistake.
  target_compile_options(${target} PRIVATE $<$<CXX_COMPILER_ID:GNU>:-Wno-subobject-linkage>)
endfunction()

# curve_library(name SOURCES a.cc ... DEPS base ...): static library curve_<name>; without
# SOURCES a header library.
function(curve_library name)
  cmake_parse_arguments(ARG "" "" "SOURCES;DEPS" ${ARGN})
  if(ARG_SOURCES)
    add_library(curve_${name} STATIC ${ARG_SOURCES})
    target_compile_options(curve_${name} PRIVATE ${CURVE_WARNINGS})
    _curve_unity(curve_${name})
    set(visibility PUBLIC)
  else()
    add_library(curve_${name} INTERFACE)
    set(visibility INTERFACE)
  endif()
  target_include_directories(curve_${name} ${visibility} "${CMAKE_SOURCE_DIR}")
  _curve_link(curve_${name} ${visibility} ${ARG_DEPS})
endfunction()

# curve_executable(name SOURCES ... DEPS ...): a program; it picks the io implementation
# (io_uring or io_sim) in DEPS.
function(curve_executable name)
  cmake_parse_arguments(ARG "" "" "SOURCES;DEPS" ${ARGN})
  add_executable(${name} ${ARG_SOURCES})
  _curve_unity(${name})
  target_include_directories(${name} PRIVATE "${CMAKE_SOURCE_DIR}")
  target_compile_options(${name} PRIVATE ${CURVE_WARNINGS})
  _curve_link(${name} PRIVATE ${ARG_DEPS} Threads::Threads)
endfunction()

function(_curve_test_program name)
  curve_executable(${name} ${ARGN} DEPS GTest::gtest_main)
  # -Og compiles about as fast as -O0, and the randomized tests run several times faster.
  target_compile_options(${name} PRIVATE -Og $<$<CXX_COMPILER_ID:GNU>:-fpch-preprocess>)
endfunction()

# Precompiles GoogleTest and the standard headers that most tests include. The compiler accepts a
# precompiled header only under the flags that created it, so it belongs to an empty test program.
function(_curve_add_test_headers)
  set(empty "${CMAKE_BINARY_DIR}/test_headers.cc")
  file(CONFIGURE OUTPUT "${empty}" CONTENT "")
  _curve_test_program(test_headers SOURCES "${empty}")
  target_precompile_headers(test_headers PRIVATE <gtest/gtest.h> <algorithm> <chrono> <deque>
    <filesystem> <fstream> <functional> <map> <optional> <random> <set> <span> <thread>
    <unordered_map>)
endfunction()

# curve_test(name SOURCES ... DEPS ... [TIMEOUT seconds]): a GoogleTest program, each of its tests
# known to ctest. Nothing happens where tests are not built, so that callers need no condition.
function(curve_test name)
  if(NOT CURVE_TESTS)
    return()
  endif()
  cmake_parse_arguments(ARG "" "TIMEOUT" "SOURCES;DEPS" ${ARGN})
  if(NOT ARG_TIMEOUT)
    set(ARG_TIMEOUT 120)
  endif()
  if(CURVE_SANITIZE)
    math(EXPR ARG_TIMEOUT "5 * ${ARG_TIMEOUT}")
  endif()
  if(NOT TARGET test_headers)
    _curve_add_test_headers()
  endif()
  _curve_test_program(${name} SOURCES ${ARG_SOURCES} DEPS ${ARG_DEPS})
  target_precompile_headers(${name} REUSE_FROM test_headers)
  gtest_discover_tests(${name} TEST_PREFIX "${name}." DISCOVERY_MODE PRE_TEST
                       WORKING_DIRECTORY "${CMAKE_SOURCE_DIR}" PROPERTIES TIMEOUT ${ARG_TIMEOUT})
endfunction()
