# A package manager gives an upgraded header the date of its package, so Ninja sees no change, and clang then refuses
# the precompiled headers. Each of them therefore includes VARVE_SYSTEM_STAMP, which changes with the system's headers.

# varve_stamp_system_headers(<header> ...)
function(varve_stamp_system_headers)
  set(probe ${PROJECT_BINARY_DIR}/system_headers.cc)
  list(TRANSFORM ARGN PREPEND "#include ")
  list(JOIN ARGN "\n" includes)
  file(WRITE ${probe} "${includes}\n")
  # -MG passes over a header that is absent, as gtest.h is where only the programs are built.
  execute_process(COMMAND ${CMAKE_CXX_COMPILER} -std=c++20 -M -MG ${probe} OUTPUT_VARIABLE rule ERROR_QUIET)
  string(REGEX MATCHALL " /[^ \n]+" files "${rule}")
  list(TRANSFORM files STRIP)
  set(state)
  foreach(file IN LISTS files)
    if(EXISTS "${file}" AND NOT file STREQUAL probe)
      file(SIZE "${file}" size)
      file(TIMESTAMP "${file}" time "%s" UTC)
      string(APPEND state "${size} ${time} ")
    endif()
  endforeach()
  string(SHA256 digest "${state}")
  file(CONFIGURE OUTPUT ${PROJECT_BINARY_DIR}/stamp/varve_system_headers.h CONTENT "// ${digest}\n")
endfunction()

# An absolute path would keep build directories from sharing objects.
set(VARVE_SYSTEM_STAMP <varve_system_headers.h>)
include_directories(${PROJECT_BINARY_DIR}/stamp)
if(EXISTS /var/lib/dpkg/status)  # Then a build configures again by itself after a package has changed.
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS /var/lib/dpkg/status)
endif()
