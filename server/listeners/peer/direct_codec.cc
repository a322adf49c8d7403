#include "server/listeners/peer/direct_codec.h"

#include "common/base/error.h"
#include "common/base/error_detail.h"
#include "common/base/limits.h"
#include "common/base/text.h"

namespace varve::server {
namespace {

constexpr size_t kMaxDirectErrorTextBytes = 1024;
constexpr size_t kMaxUnsentCallBytes = limits::kMiB;

// Past the end of the input, the id stays empty.
template <class Tag>
void GetId(ByteReader& in, Id128<Tag>& id) {
  id.Read(in.GetBytes(id.bytes.size()));
}

std::vector<SharedBytes> EncodeOpening(LinkFrameType type, const PeerHandshake& handshake) {
  std::string payload;
  ByteWriter out(&payload);
  out.Put(kPeerProtocolVersion);
  out.PutBytes(handshake.cluster.view());
  out.Put(handshake.from.value());
  out.Put(handshake.to.value());
  out.Put(handshake.process_epoch);
  out.PutBytes(handshake.directory.view());
  return EncodeLinkFrame(type, payload);
}

absl::Status MalformedFrame(std::string_view what) {
  return MakeError(Reason::INVALID_REQUEST, "the other side sent a malformed ", what);
}

// First, because another version may mean something else by the other fields.
absl::Status GetProtocolVersion(ByteReader& in) {
  const auto version = in.Get<uint32_t>();
  if (!in.ok()) return MalformedFrame("opening");
  return CheckProtocolVersion(version);
}

}  // namespace

LinkOptions DirectLinkOptions(LinkClass link_class, Nanos opening_timeout,
                              const PeerKeepalive& keepalive) {
  return {link_class, opening_timeout, keepalive.time, keepalive.time + keepalive.timeout};
}

LinkLimits PacketLinkLimits() {
  return {limits::kMaxPeerMessageBytes, limits::kMaxPeerMessageBytes};
}

LinkLimits CallLinkLimits() { return {kMaxDirectCallBytes, kMaxUnsentCallBytes}; }

std::vector<SharedBytes> EncodePacketOpening(const PeerHandshake& handshake) {
  const bool bulk = handshake.lane == raft::Lane::kBulk;
  return EncodeOpening(bulk ? LinkFrameType::kOpenBulk : LinkFrameType::kOpenControl, handshake);
}

std::vector<SharedBytes> EncodeQueuesOpening(const PeerHandshake& handshake) {
  return EncodeOpening(LinkFrameType::kOpenQueues, handshake);
}

absl::StatusOr<PeerHandshake> DecodePacketOpening(const LinkFrame& frame) {
  if (frame.type != LinkFrameType::kOpenControl && frame.type != LinkFrameType::kOpenBulk &&
      frame.type != LinkFrameType::kOpenQueues)
    return UnexpectedFrame(frame);
  ByteReader in(frame.payload.view());
  VARVE_RETURN_IF_ERROR(GetProtocolVersion(in));
  PeerHandshake out;
  GetId(in, out.cluster);
  out.from = NodeId(in.Get<uint32_t>());
  out.to = NodeId(in.Get<uint32_t>());
  out.process_epoch = in.Get<uint64_t>();
  if (in.remaining() >= out.directory.bytes.size()) GetId(in, out.directory);
  out.lane = frame.type == LinkFrameType::kOpenControl ? raft::Lane::kControl : raft::Lane::kBulk;
  if (!in.ok() || out.cluster.empty() || out.from == NodeId() || out.to == NodeId())
    return MalformedFrame("opening");
  return out;
}

std::vector<SharedBytes> EncodeCallsOpening() {
  std::string payload;
  ByteWriter(&payload).Put(kPeerProtocolVersion);
  return EncodeLinkFrame(LinkFrameType::kOpenCalls, payload);
}

absl::Status DecodeCallsOpening(const LinkFrame& frame) {
  ByteReader in(frame.payload.view());
  return GetProtocolVersion(in);
}

std::string EncodeDirectError(const absl::Status& error) {
  std::string payload;
  ByteWriter out(&payload);
  out.PutSized(InfoOf(ReasonOf(error)).name);
  out.PutSized(EscapeText(MessageOf(error), kMaxDirectErrorTextBytes));
  for (const auto& [name, value] : ErrorDetails(error)) {
    if (out.size() + 8 + name.size() + value.size() >= kMaxOpeningFrameBytes) continue;
    out.PutSized(name);
    out.PutSized(value);
  }
  return payload;
}

absl::Status DecodeDirectError(std::string_view payload) {
  if (payload.size() >= kMaxOpeningFrameBytes) return MalformedFrame("error");
  ByteReader in(payload);
  const Reason reason = ReasonNamed(in.GetSized());
  const std::string_view text = in.GetSized();
  if (!in.ok() || reason == Reason::OK) return MalformedFrame("error");
  absl::Status error = MakeErrorText(reason, EscapeText(text));
  while (in.remaining() > 0) {
    const std::string_view name = in.GetSized();
    const std::string_view value = in.GetSized();
    if (!in.ok()) return MalformedFrame("error");
    SetErrorDetail(name, value, &error);
  }
  return error;
}

std::vector<SharedBytes> EncodeDirectCall(const DirectCall& call) {
  std::string payload;
  ByteWriter out(&payload);
  out.Put(call.id);
  out.Put(static_cast<uint8_t>(call.method));
  out.PutBytes(call.cluster.view());
  out.PutBytes(call.request);
  return EncodeLinkFrame(LinkFrameType::kCall, payload);
}

absl::StatusOr<DirectCall> DecodeDirectCall(std::string_view payload) {
  ByteReader in(payload);
  DirectCall call;
  call.id = in.Get<uint64_t>();
  call.method = static_cast<DirectMethod>(in.Get<uint8_t>());
  GetId(in, call.cluster);
  if (!in.ok()) return MalformedFrame("call");
  call.request = in.GetBytes(in.remaining());
  return call;
}

std::vector<SharedBytes> EncodeDirectReply(const DirectReply& reply) {
  std::string payload;
  ByteWriter out(&payload);
  out.Put(reply.id);
  out.Put<uint8_t>(reply.status.ok() ? 0 : 1);
  if (reply.status.ok())
    out.PutBytes(reply.reply);
  else
    out.PutBytes(EncodeDirectError(reply.status));
  return EncodeLinkFrame(LinkFrameType::kReply, payload);
}

absl::StatusOr<DirectReply> DecodeDirectReply(std::string_view payload) {
  ByteReader in(payload);
  DirectReply reply;
  reply.id = in.Get<uint64_t>();
  const auto failed = in.Get<uint8_t>();
  if (!in.ok() || failed > 1) return MalformedFrame("reply");
  const std::string_view rest = in.GetBytes(in.remaining());
  if (failed == 1)
    reply.status = DecodeDirectError(rest);
  else
    reply.reply = rest;
  return reply;
}

absl::Status UnexpectedFrame(const LinkFrame& frame) {
  if (frame.type == LinkFrameType::kClose) return DecodeDirectError(frame.payload.view());
  return MakeError(Reason::INVALID_REQUEST, "the other side sent an unexpected frame of type ",
                   static_cast<int>(frame.type));
}

}  // namespace varve::server
