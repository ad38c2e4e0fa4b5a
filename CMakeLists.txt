# The native build: one static library per directory of native/, tests beside the code, final
# executables. Which directory may use which is in ARCHITECTURE.md and is checked by
# tools/check-layering. How to build, test and add a library: docs/development.md.
cmake_minimum_required(VERSION 3.25)
project(curve_native LANGUAGES C CXX)

set(CMAKE_CXX_STANDARD 20)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_POSITION_INDEPENDENT_CODE ON)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
list(APPEND CMAKE_MODULE_PATH "${CMAKE_CURRENT_SOURCE_DIR}/cmake")

if(DEFINED SKBUILD)
  set(curve_developer_build OFF)
else()
  set(curve_developer_build ON)
endif()

option(CURVE_TESTS "Build the native tests and the simulation" ${curve_developer_build})
option(CURVE_WERROR "Treat warnings as errors" ${curve_developer_build})
set(CURVE_SANITIZE "" CACHE STRING "Sanitizers: 'address,undefined' or 'thread'; empty for none")
option(CURVE_FUZZ "Build the libFuzzer targets and nothing else that is only for tests (clang; tools/fuzz)" OFF)
set(CURVE_FIO_SOURCE "${CMAKE_CURRENT_SOURCE_DIR}/build/fio/src" CACHE PATH
    "Configured fio source tree (tools/fetch-fio); the fio engine is built only if it is there")

include(curve_flags)
include(curve)

find_package(Threads REQUIRED)
find_package(PkgConfig REQUIRED)
pkg_check_modules(URING REQUIRED IMPORTED_TARGET liburing>=2.3)
pkg_check_modules(CRYPTO REQUIRED IMPORTED_TARGET libcrypto>=3.0)
pkg_check_modules(SSL REQUIRED IMPORTED_TARGET libssl>=3.0)
if(CURVE_TESTS)
  find_package(GTest REQUIRED)
  include(GoogleTest)
  enable_testing()
endif()

foreach(directory IN ITEMS base io wire raft wal chunkstore replica copyset metanode client export
                           ganesha)
  add_subdirectory(native/${directory})
endforeach()
if(NOT DEFINED SKBUILD AND EXISTS "${CURVE_FIO_SOURCE}/config-host.h")
  add_subdirectory(native/fio)
endif()
if(CURVE_TESTS OR CURVE_FUZZ)
  add_subdirectory(native/sim)
endif()
if(CURVE_FUZZ)
  add_subdirectory(tests/fuzz)
endif()
if(NOT DEFINED SKBUILD)
  add_subdirectory(tools/bench/floor)
endif()
if(DEFINED SKBUILD)
  include(curve_cython)
  add_subdirectory(curve_py/_native)
  install(DIRECTORY tools/bench/suites DESTINATION curve_py/bench)
  install(FILES deploy/helm/curve/files/alerts.yaml deploy/helm/curve/files/grafana-dashboard.json
          DESTINATION "${SKBUILD_DATA_DIR}/share/curve")
  if(CURVE_BUNDLED_LICENSES) # tools/packaging/wheel.sh
    install(DIRECTORY "${CURVE_BUNDLED_LICENSES}/" DESTINATION "${SKBUILD_METADATA_DIR}/licenses")
  endif()
endif()
