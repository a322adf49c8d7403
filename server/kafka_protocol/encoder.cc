#include <algorithm>
#include <utility>

#include "server/kafka_protocol/codec.h"

namespace varve::server::kafka {
namespace {

// Copying a smaller batch costs less than an extra element in a gathering write.
constexpr size_t kMinSplicedBytes = 2048;

std::string UnsignedVarint(uint64_t value) {
  std::string bytes;
  for (; value >= 0x80; value >>= 7) bytes += static_cast<char>(value | 0x80);
  bytes += static_cast<char>(value);
  return bytes;
}

}  // namespace

Encoder::Encoder(const ApiInfo& api, int16_t version)
    : FieldVisitor(api, version), buffer_(sizeof(int32_t), '\0') {
  buffer_.reserve(256);
}

std::vector<SharedBytes> Encoder::Finish() && {
  size_t length = buffer_.size() - sizeof(int32_t);
  for (const Splice& splice : splices_) length += splice.bytes.size();
  StoreBig(buffer_.data(), static_cast<int32_t>(length));
  const SharedBytes own = SharedBytes::Take(std::move(buffer_));
  std::vector<SharedBytes> pieces;
  size_t at = 0;
  for (Splice& splice : splices_) {
    if (splice.at > at) pieces.push_back(own.Slice(at, splice.at - at));
    pieces.push_back(std::move(splice.bytes));
    at = splice.at;
  }
  if (at < own.size()) pieces.push_back(own.Slice(at, own.size() - at));
  return pieces;
}

int64_t Encoder::Integer(int64_t value, size_t bytes) {
  char big_endian[sizeof value];
  StoreBig(big_endian, value);
  buffer_.append(big_endian + sizeof value - bytes, bytes);
  return value;
}

void Encoder::Prefix(int64_t length, size_t classic_bytes) {
  if (flexible())
    buffer_ += UnsignedVarint(static_cast<uint64_t>(length + 1));
  else
    Integer(length, classic_bytes);
}

void Encoder::Uuid(TopicId& id) { buffer_.append(id.bytes.begin(), id.bytes.end()); }

bool Encoder::String(std::string& text, bool present, bool /*nullable*/) {
  const size_t bytes = std::min(text.size(), kMaxStringBytes);
  Prefix(present ? static_cast<int64_t>(bytes) : -1, 2);
  buffer_.append(text, 0, bytes);
  return present;
}

void Encoder::Bytes(std::string& bytes) {
  Prefix(static_cast<int64_t>(bytes.size()), 4);
  buffer_ += bytes;
}

void Encoder::RecordSet(Records& records) {
  size_t bytes = 0;
  for (const SharedBytes& chunk : records.chunks) bytes += chunk.size();
  Prefix(static_cast<int64_t>(bytes), 4);
  for (const SharedBytes& chunk : records.chunks) {
    if (chunk.size() < kMinSplicedBytes)
      buffer_ += chunk.view();
    else
      splices_.push_back({buffer_.size(), chunk});
  }
}

int64_t Encoder::Length(int64_t length, bool /*nullable*/, size_t /*element_bytes*/) {
  Prefix(length, 4);
  return length;
}

void Encoder::EndStruct(std::span<const TaggedField> fields,
                        absl::FunctionRef<void(uint32_t tag)> visit) {
  if (!flexible()) return;
  const auto is_sent = [](const TaggedField& field) { return field.in_version && field.is_set; };
  buffer_ +=
      UnsignedVarint(static_cast<uint64_t>(std::count_if(fields.begin(), fields.end(), is_sent)));
  for (const TaggedField& field : fields) {
    if (!is_sent(field)) continue;
    buffer_ += UnsignedVarint(field.tag);
    // No tagged field holds records, so all of its bytes go to the buffer.
    const size_t begin = buffer_.size();
    visit(field.tag);
    buffer_.insert(begin, UnsignedVarint(buffer_.size() - begin));
  }
}

Encoder BeginResponse(const ApiInfo& api, int16_t version, int32_t correlation_id) {
  Encoder encoder(api, version);
  encoder.Integer(correlation_id, sizeof correlation_id);
  // A client must be able to read ApiVersions before it knows any version.
  if (api.key != kApiVersionsKey) encoder.EndStruct();
  return encoder;
}

}  // namespace varve::server::kafka
