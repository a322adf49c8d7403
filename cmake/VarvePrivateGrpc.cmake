# Two shared versions of gRPC crash a process in their initialisers, before libvarve could report the conflict. So a
# library that other builds will use contains its own hidden gRPC, where the distribution has archives that allow it.
option(VARVE_PRIVATE_GRPC "Link gRPC statically into libvarve and libvarve-testing where possible" ${PROJECT_IS_TOP_LEVEL})

# Call it before the target links anything else. The archives then supply every symbol, and --as-needed drops the
# shared libraries.
function(varve_link_private_grpc target)
  # Later versions register flags with Abseil, which refuses a second copy. Suppressions of sanitizers name gRPC's files.
  if(NOT VARVE_PRIVATE_GRPC OR gRPC_VERSION VERSION_GREATER_EQUAL 1.52 OR VARVE_SANITIZE)
    return()
  endif()
  get_target_property(library gRPC::grpc LOCATION)
  cmake_path(GET library PARENT_PATH folder)
  set(archives grpc++ grpc gpr upb address_sorting)
  list(TRANSFORM archives REPLACE ".+" "${folder}/lib\\0.a")

  # This fails if an archive is missing or is not position-independent.
  set(CMAKE_REQUIRED_FLAGS -fPIC)
  set(CMAKE_REQUIRED_LINK_OPTIONS -shared)
  set(CMAKE_REQUIRED_LIBRARIES ${archives})
  check_cxx_source_compiles("extern \"C\" void grpc_init();\nint main() { grpc_init(); }" VARVE_GRPC_HAS_PIC_ARCHIVES)
  if(VARVE_GRPC_HAS_PIC_ARCHIVES)
    target_link_libraries(${target} PRIVATE ${archives})
  endif()
endfunction()
