# The HTTP client of the broker and of the client library. Each of them links its own copy of common/base.
varve_library(varve_http_client COLD FOLDERS common/http
  DEPS absl::status absl::statusor absl::strings
  PRIVATE_DEPS varve_credentials PkgConfig::CURL nlohmann_json::nlohmann_json)
