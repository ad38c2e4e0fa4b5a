# Compiler flags of every native target: build type, warnings, instruction set, sanitizers, ccache.

# The default has no debug information, which is slow to compile. For a debugger, configure with
# -DCMAKE_BUILD_TYPE=RelWithDebInfo, or install the package with
# `pip install . -C cmake.build-type=RelWithDebInfo -C install.strip=false`.
if(NOT CMAKE_BUILD_TYPE)
  set(CMAKE_BUILD_TYPE Release CACHE STRING "Build type" FORCE)
endif()

if(NOT CMAKE_CXX_COMPILER_LAUNCHER)
  find_program(CCACHE_PROGRAM ccache)
  if(CCACHE_PROGRAM)
    # Not hashing the build directory lets the package build reuse the objects of the developer
    # build.
    # Every checkout on a machine has the use of what one has compiled.
    # ccache stores what is compiled with a precompiled header only under this sloppiness.
    set(launcher env CCACHE_NOHASHDIR=1 CCACHE_SLOPPINESS=pch_defines,time_macros
                 "CCACHE_BASEDIR=${CMAKE_SOURCE_DIR}" "${CCACHE_PROGRAM}")
    set(CMAKE_C_COMPILER_LAUNCHER "${launcher}")
    set(CMAKE_CXX_COMPILER_LAUNCHER "${launcher}")
  endif()
endif()

# Assertions stay on in every build: a broken invariant stops the process (no -DNDEBUG).
foreach(language IN ITEMS C CXX)
  set(CMAKE_${language}_FLAGS_RELWITHDEBINFO "-O2 -g")
  set(CMAKE_${language}_FLAGS_RELEASE "-O2")
  set(CMAKE_${language}_FLAGS_DEBUG "-O0 -g")
endforeach()

add_compile_options(-fno-omit-frame-pointer)
# Unity builds include sources by absolute path. Without this, assertions would contain that path,
# and ccache could not share objects between checkouts.
add_compile_options("-fmacro-prefix-map=${CMAKE_SOURCE_DIR}/=")
# Nobody replaces our functions at load time. Unless it is told so, gcc inlines none that is visible
# outside of its file into position-independent code.
add_compile_options(-fno-semantic-interposition)
# A seed of the simulation is the same run on every machine, also where a processor could multiply
# and add in one step with one rounding.
add_compile_options(-ffp-contract=off)
# Only the baseline that every x86-64 server of the last decade has; faster paths (CRC32C) are
# chosen at run time.
if(CMAKE_SYSTEM_PROCESSOR MATCHES "^(x86_64|AMD64)$")
  set(CURVE_MARCH x86-64-v2 CACHE STRING "Instruction set; 'native' for what stays on this machine")
  add_compile_options(-march=${CURVE_MARCH})
endif()

# Warnings of our own targets; curve_library() and its like add them, generated code is left alone.
set(CURVE_WARNINGS -Wall -Wextra)
if(CURVE_WERROR)
  list(APPEND CURVE_WARNINGS -Werror)
endif()

if(CURVE_SANITIZE)
  # With sanitizers, gcc compiles for longer than the tests run. -Og halves that time. For clang,
  # which builds the fuzz targets, it means -O1.
  set(CMAKE_CXX_FLAGS_RELEASE "-Og -g1")
  set(CMAKE_CXX_FLAGS_RELWITHDEBINFO "-Og -g1")
  add_compile_options(-fsanitize=${CURVE_SANITIZE} -fno-sanitize-recover=all)
  add_link_options(-fsanitize=${CURVE_SANITIZE})
  if(CURVE_SANITIZE MATCHES "undefined" AND CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
    # These two, at every access to a member, take half of gcc's time. The address sanitizer sees a
    # null pointer, too; clang's builds (tools/fuzz) look at the alignment of what is parsed.
    add_compile_options(-fno-sanitize=null,alignment)
  endif()
  if(CURVE_SANITIZE MATCHES "address" AND CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
    # A call at each access checks the same as inline code, and compiles faster.
    add_compile_options(--param=asan-instrumentation-with-call-threshold=0)
  endif()
  add_compile_definitions(CURVE_SANITIZED=1)
endif()

# Static libraries are linked as one group: libraries above the io seam leave its symbols
# unresolved, and the implementation (curve_io_uring or curve_io_sim) may stand anywhere on the link
# line.
set(CMAKE_CXX_LINK_EXECUTABLE
    "<CMAKE_CXX_COMPILER> <FLAGS> <CMAKE_CXX_LINK_FLAGS> <LINK_FLAGS> <OBJECTS> -o <TARGET> -Wl,--start-group <LINK_LIBRARIES> -Wl,--end-group")
set(CMAKE_CXX_CREATE_SHARED_MODULE
    "<CMAKE_CXX_COMPILER> <CMAKE_SHARED_LIBRARY_CXX_FLAGS> <LANGUAGE_COMPILE_FLAGS> <LINK_FLAGS> <CMAKE_SHARED_LIBRARY_CREATE_CXX_FLAGS> <SONAME_FLAG><TARGET_SONAME> -o <TARGET> <OBJECTS> -Wl,--start-group <LINK_LIBRARIES> -Wl,--end-group")

# The deliberate bugs of native/base/mutant.h: only tools/sim --mutants builds with them, in a
# directory of its own.
option(CURVE_MUTANTS "Compile the simulation's deliberate bugs in" OFF)
if(CURVE_MUTANTS)
  add_compile_definitions(CURVE_MUTANTS=1)
endif()
