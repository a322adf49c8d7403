// PeerCallCodec: the calls of PeerService as bytes, for a relay to carry.
#ifndef VARVE_SERVER_API_PEER_CALL_CODEC_H_
#define VARVE_SERVER_API_PEER_CALL_CODEC_H_

#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "server/api/peer_service.h"

namespace varve::server {

// Thread-safe. It is injected because the core is built without the generated gRPC code. The
// decoders take untrusted bytes.
class PeerCallCodec {
 public:
  virtual ~PeerCallCodec() = default;
  virtual std::string EncodeRequest(const PeerRequest& request) = 0;
  virtual absl::StatusOr<PeerRequest> DecodeRequest(std::string_view bytes) = 0;
  virtual std::string EncodeAnswer(const absl::StatusOr<PeerAnswer>& answer) = 0;
  virtual absl::StatusOr<PeerAnswer> DecodeAnswer(std::string_view bytes) = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_API_PEER_CALL_CODEC_H_
