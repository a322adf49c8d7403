# Every *_test.py file here is a pytest file that uses tests/support/varve_harness.
file(GLOB files CONFIGURE_DEPENDS *_test.py)
foreach(file IN LISTS files)
  get_filename_component(name ${file} NAME_WE)
  set(label process)
  if(name STREQUAL large_cluster_test)  # It needs the machine to itself.
    set(label large)
  endif()
  varve_pytest(process.${name} ${file} LABELS ${label})
endforeach()
