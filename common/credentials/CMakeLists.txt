# Reads PEM and password files, for the broker and for its clients. Each brings its own copy of common/base.
varve_library(varve_credentials COLD FOLDERS . DEPS absl::status absl::statusor absl::strings OpenSSL::Crypto)
