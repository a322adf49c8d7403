# The build of varve::client alone. Everything here is local to varve's directories, so a parent project keeps its
# build type, its flags and its linker.
set(VARVE_CLIENT_ONLY ON)
set(VARVE_GRPC ON)
if(PROJECT_IS_TOP_LEVEL)
  include(VarveToolchain)
else()
  set(CMAKE_CXX_STANDARD 20)
  set(CMAKE_CXX_STANDARD_REQUIRED ON)
  set(CMAKE_POSITION_INDEPENDENT_CODE ON)
  add_compile_options(-w)  # the parent's warnings, which may be errors, are meant for its own code
endif()
set(CMAKE_UNITY_BUILD ON)

include(VarveClientDependencies)
include(VarveTargets)
include(VarveHttpClient)
add_subdirectory(client)
