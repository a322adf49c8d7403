# The switch is a header and not a flag, so a file that does not include it compiles to the same object either way.
file(CONFIGURE OUTPUT ${PROJECT_BINARY_DIR}/generated/planted_defects_switch.h
  CONTENT "#cmakedefine01 VARVE_PLANTED_DEFECTS\n")

# Basic types, the injected interfaces, the record batch and log entries. Depends on no other module.
varve_library(varve_common HOT
  FOLDERS base env record log TOGETHER "base|env|record"
  DEPS absl::status absl::statusor absl::strings absl::any_invocable absl::function_ref absl::flat_hash_map Threads::Threads
  PRIVATE_DEPS ZLIB::ZLIB PkgConfig::ZSTD PkgConfig::LZ4 Snappy::snappy)

# JSON and MessagePack values. It is a library of its own, so that the client library needs none of these parsers.
find_path(MSGPACK_INCLUDE_DIR msgpack.hpp REQUIRED)
varve_library(varve_value HOT ${VARVE_QUICK_COLD} FOLDERS value DEPS varve_common
  PRIVATE_DEPS absl::time nlohmann_json::nlohmann_json simdjson::simdjson)
target_compile_definitions(varve_value PRIVATE VARVE_SIMDJSON_MAJOR=${simdjson_VERSION_MAJOR})
target_include_directories(varve_value SYSTEM PRIVATE ${MSGPACK_INCLUDE_DIR})

# The frames and methods of AMQP 0-9-1, for the broker's listener and for `varve queue move`.
varve_library(varve_amqp_codec COLD FOLDERS amqp DEPS varve_common)

# Regular expressions as RabbitMQ evaluates them.
varve_library(varve_pattern ${VARVE_QUICK_COLD} FOLDERS pattern DEPS varve_common PRIVATE_DEPS PkgConfig::PCRE2)

if(VARVE_GRPC)
  # RabbitMQ's definitions in terms of the public API, for the management API and the command line.
  varve_library(varve_definitions COLD FOLDERS definitions
    DEPS varve_common varve_pattern varve_proto_v1 nlohmann_json::nlohmann_json)
endif()

add_subdirectory(credentials)

# The interface to object storage. The implementation for S3 is in server/object_storage/s3.
varve_library(varve_object_store ${VARVE_QUICK_COLD} FOLDERS object_store DEPS varve_common absl::cord)
