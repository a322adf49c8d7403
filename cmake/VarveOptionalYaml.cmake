# The client library needs yaml-cpp only to read profiles, so a build of the library alone works without it. This avoids
# yaml-cpp's CMake package, because a parent project may have its own target of that name, which libvarve.so may be
# unable to link.
function(varve_link_optional_yaml target)
  find_path(VARVE_YAML_INCLUDE_DIR yaml-cpp/yaml.h)
  find_library(VARVE_YAML_LIBRARY ${CMAKE_SHARED_LIBRARY_PREFIX}yaml-cpp${CMAKE_SHARED_LIBRARY_SUFFIX})
  if(VARVE_YAML_INCLUDE_DIR AND VARVE_YAML_LIBRARY)
    # This fails if yaml-cpp was built with another standard library.
    set(CMAKE_REQUIRED_INCLUDES ${VARVE_YAML_INCLUDE_DIR})
    set(CMAKE_REQUIRED_LIBRARIES ${VARVE_YAML_LIBRARY})
    check_cxx_source_compiles("#include <yaml-cpp/yaml.h>\nint main() { YAML::Load(std::string()); }" VARVE_YAML_LINKS)
  endif()
  if(VARVE_YAML_LINKS)
    target_include_directories(${target} SYSTEM PRIVATE ${VARVE_YAML_INCLUDE_DIR})
    target_link_libraries(${target} PRIVATE ${VARVE_YAML_LIBRARY})
    target_compile_definitions(${target} PRIVATE VARVE_HAS_YAML=1)
  else()
    message(STATUS "varve: no usable yaml-cpp was found, so Client::FromEnvironment will refuse profiles")
    target_compile_definitions(${target} PRIVATE VARVE_HAS_YAML=0)
  endif()
endfunction()
