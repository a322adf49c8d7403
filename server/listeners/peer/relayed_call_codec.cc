#include "server/listeners/peer/relayed_call_codec.h"

#include <tuple>
#include <utility>

#include "common/base/error.h"
#include "server/listeners/peer/direct_codec.h"
#include "server/listeners/peer/peer_methods.h"

namespace varve::server {
namespace {

// The first byte of an error. Methods count from 1.
constexpr char kRelayedError = 0;

template <class Protos, size_t kAt = 0, class Variant>
std::string EncodeAlternative(const Variant& value) {
  if constexpr (kAt + 1 < std::variant_size_v<Variant>) {
    if (value.index() != kAt) return EncodeAlternative<Protos, kAt + 1>(value);
  }
  std::tuple_element_t<kAt, Protos> proto;
  ToProto(std::get<kAt>(value), &proto);
  std::string bytes(1, static_cast<char>(kAt + 1));
  proto.AppendToString(&bytes);
  return bytes;
}

template <class Protos, class Variant, size_t kAt = 0>
absl::StatusOr<Variant> DecodeAlternative(std::string_view bytes) {
  if constexpr (kAt == std::variant_size_v<Variant>) {
    return MakeError(Reason::UNSUPPORTED_FEATURE, "the method of a relayed call is unknown");
  } else {
    if (!bytes.starts_with(static_cast<char>(kAt + 1)))
      return DecodeAlternative<Protos, Variant, kAt + 1>(bytes);
    std::tuple_element_t<kAt, Protos> proto;
    if (!proto.ParseFromArray(bytes.data() + 1, static_cast<int>(bytes.size() - 1)))
      return MakeError(Reason::INVALID_REQUEST, "a relayed ", proto.GetTypeName(), " is malformed");
    auto value = FromProto(std::move(proto));
    if (!value.ok()) return value.status();
    return Variant(std::in_place_index<kAt>, *std::move(value));
  }
}

class ProtoCallCodec final : public PeerCallCodec {
 public:
  std::string EncodeRequest(const PeerRequest& request) override {
    return EncodeAlternative<PeerRequestProtos>(request);
  }
  absl::StatusOr<PeerRequest> DecodeRequest(std::string_view bytes) override {
    return DecodeAlternative<PeerRequestProtos, PeerRequest>(bytes);
  }
  std::string EncodeAnswer(const absl::StatusOr<PeerAnswer>& answer) override {
    if (!answer.ok()) return kRelayedError + EncodeDirectError(answer.status());
    return EncodeAlternative<PeerAnswerProtos>(*answer);
  }
  absl::StatusOr<PeerAnswer> DecodeAnswer(std::string_view bytes) override {
    if (bytes.starts_with(kRelayedError)) return DecodeDirectError(bytes.substr(1));
    return DecodeAlternative<PeerAnswerProtos, PeerAnswer>(bytes);
  }
};

}  // namespace

PeerCallCodec& ProtoPeerCallCodec() {
  static ProtoCallCodec codec;
  return codec;
}

}  // namespace varve::server
