// Decoding a gRPC request at a bounded cost. Every message of every method passes through here.
#ifndef VARVE_SERVER_LISTENERS_GRPC_REQUEST_DECODER_H_
#define VARVE_SERVER_LISTENERS_GRPC_REQUEST_DECODER_H_

#include <google/protobuf/message.h>
#include <grpcpp/support/byte_buffer.h>

#include <cstddef>

#include "absl/status/status.h"
#include "common/base/limits.h"

namespace varve::server {

// A parsed message takes up to a hundred times its size on the wire, so its size alone bounds
// nothing. The defaults are the limits of a client's request.
struct DecodeLimits {
  size_t bytes = limits::kMaxGrpcRequestBytes;  // after transport decompression
  size_t fields = limits::kMaxRequestFields;    // at all depths; a packed field counts its elements
  // Fields that the parser allocates an object for: messages, repeated strings and unknown fields.
  size_t objects = limits::kMaxRequestMessages;
  // Of one string field, except the key of a record header.
  size_t string_bytes = 64 * limits::kKiB;
  bool allow_compression = true;
};

// What may be decoded on a thread of gRPC, which also carries heartbeats.
inline constexpr DecodeLimits kCheapDecode{.bytes = limits::kMiB + 64 * limits::kKiB,
                                           .fields = 2'000,
                                           .objects = 500,
                                           .allow_compression = false};

// Decompresses `wire` if the client compressed it, scans the bytes against the message's
// descriptor, and only then parses them. The server must run with the library's own decompression
// turned off, which has no bound. REQUEST_TOO_LARGE beyond a limit; INVALID_REQUEST for bytes that
// are not such a message, and for a string that is too long or not UTF-8. Thread-safe.
absl::Status DecodeRequest(const grpc::ByteBuffer& wire, const DecodeLimits& limits,
                           google::protobuf::Message* out);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_REQUEST_DECODER_H_
