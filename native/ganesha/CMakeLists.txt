# Preloaded into NFS-Ganesha. The second dot in its name keeps Python from taking it for a module.
# A running share server of an earlier version finds it by this name after an upgrade.
add_library(grace_waker MODULE directory_delegations.cc grace_waker.cc recovery_records.cc)
set_target_properties(grace_waker PROPERTIES PREFIX "" SUFFIX ".preload.so")
target_compile_options(grace_waker PRIVATE ${CURVE_WARNINGS})
target_link_options(grace_waker PRIVATE -Wl,--as-needed)
target_link_libraries(grace_waker PRIVATE Threads::Threads ${CMAKE_DL_LIBS})
if(DEFINED SKBUILD)
  install(TARGETS grace_waker DESTINATION curve_py/_native)
endif()
