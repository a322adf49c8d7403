#include "server/cluster/relay/relay_frame.h"

#include <utility>

namespace varve::server {
namespace {

constexpr std::string_view kRelayMagic = "VRLY";

}  // namespace

bool IsRelayFrame(std::string_view bytes) { return bytes.starts_with(kRelayMagic); }

std::string EncodeRelayHeader(const RelayHeader& header) {
  std::string bytes(kRelayMagic);
  ByteWriter out(&bytes);
  out.Put(static_cast<uint8_t>(header.kind));
  out.Put(header.from.value());
  out.Put(header.to.value());
  out.Put(header.generation);
  if (header.kind == RelayKind::kReport) {
    out.Put(static_cast<uint8_t>(header.report.sees_receiver));
    out.Put(static_cast<uint16_t>(header.report.links.size()));
    for (const NodeId node : header.report.links) out.Put(node.value());
  } else if (header.kind != RelayKind::kPacket) {
    out.Put(header.message);
    out.Put(header.size);
    out.Put(header.position);
  }
  return bytes;
}

std::optional<RelayHeader> DecodeRelayFrame(const SharedBytes& frame, SharedBytes* payload) {
  ByteReader in(frame.view());
  if (in.GetBytes(kRelayMagic.size()) != kRelayMagic) return std::nullopt;
  RelayHeader header;
  header.kind = static_cast<RelayKind>(in.Get<uint8_t>());
  header.from = NodeId(in.Get<uint32_t>());
  header.to = NodeId(in.Get<uint32_t>());
  header.generation = in.Get<uint32_t>();
  if (header.kind < RelayKind::kReport || header.kind > RelayKind::kReply) return std::nullopt;
  if (header.kind == RelayKind::kReport) {
    header.report.sees_receiver = in.Get<uint8_t>() != 0;
    const size_t count = in.Get<uint16_t>();
    if (count > kMaxReportedLinks) return std::nullopt;
    header.report.links.resize(count);
    for (NodeId& node : header.report.links) node = NodeId(in.Get<uint32_t>());
  } else if (header.kind != RelayKind::kPacket) {
    header.message = in.Get<uint32_t>();
    header.size = in.Get<uint32_t>();
    header.position = in.Get<uint32_t>();
    if (header.size > kMaxRelayedMessageBytes || header.position + in.remaining() > header.size)
      return std::nullopt;
  }
  if (!in.ok() || header.from == header.to) return std::nullopt;
  *payload = frame.Slice(in.position(), in.remaining());
  return header;
}

std::optional<std::string> RelayedMessageReader::Take(const RelayHeader& header,
                                                      std::string_view chunk) {
  if (header.message != message_ || header.position != bytes_.size()) {
    std::string().swap(bytes_);
    if (header.position != 0) return std::nullopt;
    message_ = header.message;
  }
  // Heartbeats wait for the caller's lock, so a large message must not be copied as it grows.
  if (chunk.size() == kRelayChunkBytes) bytes_.reserve(header.size);
  bytes_.append(chunk);
  if (bytes_.size() < header.size) return std::nullopt;
  return std::exchange(bytes_, {});
}

}  // namespace varve::server
