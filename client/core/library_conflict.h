// Detects two versions of Protobuf or gRPC that share symbol names in this process.
#ifndef VARVE_CLIENT_CORE_LIBRARY_CONFLICT_H_
#define VARVE_CLIENT_CORE_LIBRARY_CONFLICT_H_

#include "varve/status.h"

namespace varve::client {

// INVALID_CONFIG, naming both files, if calls meant for one version would reach the other.
Status CheckLoadedLibraries();

}  // namespace varve::client

#endif  // VARVE_CLIENT_CORE_LIBRARY_CONFLICT_H_
