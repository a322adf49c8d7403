# varve_console_assets: the web console, bundled by esbuild and embedded as one small C++ file, and the
# descriptors from which the broker derives its OpenAPI document.
option(VARVE_CONSOLE "Embed the web console (needs esbuild, React and Chart.js)" ON)
set(VARVE_CONSOLE_MODULES "/usr/share/nodejs;/usr/share/javascript" CACHE STRING
  "Folders that hold react, react-dom, scheduler and chart.js")
find_program(VARVE_PYTHON python3 REQUIRED)

set(console_source ${PROJECT_SOURCE_DIR}/console)
set(console_output ${PROJECT_BINARY_DIR}/generated/console_assets.cc)
set(console_arguments)
if(VARVE_CONSOLE)
  find_program(VARVE_ESBUILD esbuild)
  if(NOT VARVE_ESBUILD)
    message(FATAL_ERROR "The web console needs esbuild. Run scripts/install-packages, or pass -DVARVE_CONSOLE=OFF.")
  endif()
  set(console_arguments --esbuild ${VARVE_ESBUILD} --modules ${VARVE_CONSOLE_MODULES})
endif()
file(GLOB_RECURSE console_files CONFIGURE_DEPENDS ${console_source}/src/* ${console_source}/static/*)
add_custom_command(OUTPUT ${console_output}
  COMMAND ${VARVE_PYTHON} ${console_source}/build.py ${console_output} ${console_arguments}
  DEPENDS ${console_source}/build.py ${console_source}/tsconfig.json ${console_files}
  COMMENT "Bundling the console" VERBATIM)

file(GLOB api_protos CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/proto/varve/v1/*.proto)
set(api_descriptors ${PROJECT_BINARY_DIR}/generated/api_descriptors)
set(embed_script ${CMAKE_CURRENT_LIST_DIR}/EmbedDescriptors.cmake)
add_custom_command(OUTPUT ${api_descriptors}.cc
  COMMAND protobuf::protoc -I ${PROJECT_SOURCE_DIR}/proto --include_imports --include_source_info
    -o ${api_descriptors}.bin ${api_protos}
  COMMAND ${CMAKE_COMMAND} -DINPUT=${api_descriptors}.bin -DOUTPUT=${api_descriptors}.cc -P ${embed_script}
  DEPENDS ${api_protos} ${embed_script} COMMENT "Embedding the API's descriptors" VERBATIM)

add_library(varve_console_assets STATIC EXCLUDE_FROM_ALL ${console_output} ${api_descriptors}.cc)
target_include_directories(varve_console_assets PRIVATE ${PROJECT_SOURCE_DIR})
set_target_properties(varve_console_assets PROPERTIES UNITY_BUILD OFF)
