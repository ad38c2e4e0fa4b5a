# fio-curve.so: external ioengine for the pinned fio (tools/fetch-fio). fio's headers are C and stay behind engine.c.

file(STRINGS "${CURVE_FIO_SOURCE}/FIO-VERSION-FILE" version_line REGEX "^FIO_VERSION")
string(REGEX REPLACE "^FIO_VERSION *= *" "" fio_version "${version_line}")

curve_library(fio_session SOURCES session.cc map_feed.cc DEPS client wire io base)
target_compile_options(curve_fio_session PRIVATE -fvisibility=hidden)

add_library(fio_curve MODULE engine.c)
set_target_properties(fio_curve PROPERTIES PREFIX "" OUTPUT_NAME fio-curve C_STANDARD 11 C_EXTENSIONS ON C_VISIBILITY_PRESET hidden)
target_include_directories(fio_curve PRIVATE "${CMAKE_SOURCE_DIR}")
target_include_directories(fio_curve SYSTEM PRIVATE "${CURVE_FIO_SOURCE}")
target_compile_options(fio_curve PRIVATE -include "${CURVE_FIO_SOURCE}/config-host.h" -Wall)
target_compile_definitions(fio_curve PRIVATE _GNU_SOURCE FIO_INTERNAL BITS_PER_LONG=64 "CURVE_FIO_VERSION=\"${fio_version}\"")
target_link_options(fio_curve PRIVATE -Wl,--exclude-libs,ALL)
set_target_properties(fio_curve PROPERTIES LINKER_LANGUAGE CXX)
_curve_link(fio_curve PRIVATE fio_session io_uring Threads::Threads)

if(CURVE_TESTS)
  curve_executable(fio_local_stores SOURCES testing/local_stores.cc DEPS copyset io_uring)
  if(NOT CURVE_SANITIZE)  # a sanitizer's library cannot be loaded into a program without it
    add_test(NAME fio_engine_test COMMAND "${CMAKE_CURRENT_SOURCE_DIR}/fio_engine_test.sh" "${CURVE_FIO_SOURCE}/fio"
             $<TARGET_FILE:fio_curve> $<TARGET_FILE:fio_local_stores>)
    set_tests_properties(fio_engine_test PROPERTIES TIMEOUT 180)
  endif()
endif()
