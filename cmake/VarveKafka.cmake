# Generates the structs and the codec of Kafka's messages from server/kafka_protocol/messages/*.txt.
# Sets `out` to the generated source files. The headers are server/kafka_protocol/wire/API.h.
function(varve_generate_kafka_messages out)
  find_program(VARVE_PYTHON python3 REQUIRED)
  set(protocol ${CMAKE_SOURCE_DIR}/server/kafka_protocol/messages)
  set(wire ${CMAKE_BINARY_DIR}/generated/server/kafka_protocol/wire)
  file(GLOB descriptions CONFIGURE_DEPENDS ${protocol}/*.txt)
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${descriptions})
  set(sources)
  set(headers ${wire}/all.h)
  foreach(description ${descriptions})
    cmake_path(GET description STEM area)
    list(APPEND sources ${wire}/${area}.cc)
    file(STRINGS ${description} apis REGEX "^api ")
    list(TRANSFORM apis REPLACE "^api ([A-Za-z]+) .*$" "\\1")
    list(TRANSFORM apis REPLACE "([a-z])([A-Z])" "\\1_\\2")
    list(TRANSFORM apis TOLOWER)
    list(TRANSFORM apis REPLACE "^.+$" "${wire}/\\0.h")
    list(APPEND headers ${apis})
  endforeach()
  add_custom_command(OUTPUT ${sources} ${headers}
    COMMAND ${VARVE_PYTHON} ${protocol}/generate.py ${wire} ${descriptions}
    DEPENDS ${protocol}/generate.py ${descriptions}
    COMMENT "Generating Kafka messages")
  # Without a target of its own, the command would wait for the libraries that its consumer links.
  add_custom_target(varve_kafka_messages DEPENDS ${sources} ${headers})
  add_dependencies(varve_generated_headers varve_kafka_messages)
  varve_join_generated(sources ${CMAKE_BINARY_DIR}/generated/kafka_messages.cc)
  set(${out} ${sources} PARENT_SCOPE)
endfunction()
