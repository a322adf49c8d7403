// The messages of the gRPC library, such as why a TLS handshake with another broker failed.
#ifndef VARVE_SERVER_PROCESS_GRPC_LOG_H_
#define VARVE_SERVER_PROCESS_GRPC_LOG_H_

namespace varve::server {

// Writes them to the process's log, in its format. An error that repeats is written once a minute.
void CaptureGrpcLog();

}  // namespace varve::server

#endif  // VARVE_SERVER_PROCESS_GRPC_LOG_H_
