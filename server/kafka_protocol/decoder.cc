#include <algorithm>
#include <cstring>
#include <utility>

#include "common/base/error.h"
#include "common/base/limits.h"
#include "common/base/text.h"
#include "server/kafka_protocol/codec.h"

namespace varve::server::kafka {

absl::StatusOr<RequestHeader> DecodeRequestHeader(std::string_view frame) {
  constexpr size_t kFixedBytes = 10;
  if (frame.size() < kFixedBytes)
    return MakeError(Reason::INVALID_REQUEST, "a request of ", frame.size(),
                     " bytes is shorter than a request header");
  RequestHeader header;
  header.api_key = LoadBig<int16_t>(frame.data());
  header.version = LoadBig<int16_t>(frame.data() + 2);
  header.correlation_id = LoadBig<int32_t>(frame.data() + 4);
  const auto length = LoadBig<int16_t>(frame.data() + 8);
  const auto id_bytes = static_cast<size_t>(std::max<int16_t>(length, 0));
  if (length < -1 || id_bytes > frame.size() - kFixedBytes)
    return MakeError(Reason::INVALID_REQUEST, "the client id's length of ", length,
                     " does not fit a request of ", frame.size(), " bytes");
  header.client_id = ToValidUtf8(frame.substr(kFixedBytes, id_bytes), limits::kMaxClientIdBytes);
  header.bytes = kFixedBytes + id_bytes;
  return header;
}

Decoder::Decoder(const ApiInfo& api, int16_t version, SharedBytes input)
    : FieldVisitor(api, version), input_(std::move(input)), end_(input_.size()) {}

void Decoder::Fail(std::string_view problem) {
  if (status_.ok()) status_ = MakeError(Reason::INVALID_REQUEST, problem, " at byte ", at_);
}

std::string_view Decoder::Take(size_t bytes) {
  if (bytes > remaining()) Fail("the message ends inside a field");
  if (!status_.ok()) return {};
  at_ += bytes;
  return input_.view().substr(at_ - bytes, bytes);
}

uint32_t Decoder::Varint() {
  uint32_t value = 0;
  for (int shift = 0; shift <= 28; shift += 7) {
    const std::string_view next = Take(1);
    if (next.empty()) return 0;
    const auto byte = static_cast<uint8_t>(next[0]);
    if (shift == 28 && byte > 0x0f) break;
    value |= static_cast<uint32_t>(byte & 0x7f) << shift;
    if (byte < 0x80) return value;
  }
  Fail("a varint exceeds 32 bits");
  return 0;
}

int64_t Decoder::Prefix(size_t classic_bytes, bool nullable) {
  const int64_t length = flexible() ? int64_t{Varint()} - 1 : Integer(0, classic_bytes);
  if (!status_.ok()) return 0;
  if (length < 0 && !nullable) Fail("a required field is null");
  if (length > static_cast<int64_t>(remaining()))
    Fail(StrCat("a length of ", length, " exceeds the remaining ", remaining(), " bytes"));
  return status_.ok() ? std::max<int64_t>(length, -1) : 0;
}

bool Decoder::Charge(size_t elements, size_t bytes) {
  if (!status_.ok()) return false;
  if (elements > kMaxRequestElements - elements_) {
    status_ = MakeError(Reason::REQUEST_TOO_LARGE, "the message has more than ",
                        kMaxRequestElements, " array elements");
  } else if (bytes > kMaxDecodedBytes - allocated_) {
    status_ = MakeError(Reason::REQUEST_TOO_LARGE, "the message decodes to more than ",
                        kMaxDecodedBytes, " bytes");
  } else {
    elements_ += elements;
    allocated_ += bytes;
  }
  return status_.ok();
}

int64_t Decoder::Integer(int64_t /*value*/, size_t bytes) {
  const std::string_view field = Take(bytes);
  switch (field.size()) {
    case 1:
      return LoadBig<int8_t>(field.data());
    case 2:
      return LoadBig<int16_t>(field.data());
    case 4:
      return LoadBig<int32_t>(field.data());
    case 8:
      return LoadBig<int64_t>(field.data());
    default:
      return 0;
  }
}

void Decoder::Uuid(TopicId& id) {
  const std::string_view field = Take(id.bytes.size());
  if (!field.empty()) std::memcpy(id.bytes.data(), field.data(), field.size());
}

bool Decoder::String(std::string& text, bool /*present*/, bool nullable) {
  const int64_t length = Prefix(2, nullable);
  if (length < 0) return false;
  const auto bytes = static_cast<size_t>(length);
  if (bytes > kMaxStringBytes) Fail(StrCat("a string exceeds ", kMaxStringBytes, " bytes"));
  if (Charge(0, bytes)) text = Take(bytes);
  return true;
}

void Decoder::Bytes(std::string& bytes) {
  // Some clients send null for an empty assignment.
  const auto length = static_cast<size_t>(std::max<int64_t>(Prefix(4, true), 0));
  if (Charge(0, length)) bytes = Take(length);
}

void Decoder::RecordSet(Records& records) {
  const int64_t length = Prefix(4, true);
  if (length <= 0 || !Charge(0, sizeof(SharedBytes))) return;
  records.chunks = {input_.Slice(at_, static_cast<size_t>(length))};
  at_ += static_cast<size_t>(length);
}

int64_t Decoder::Length(int64_t /*length*/, bool nullable, size_t element_bytes) {
  const int64_t length = Prefix(4, nullable);
  if (length <= 0) return length;
  const auto elements = static_cast<size_t>(length);
  return Charge(elements, elements * element_bytes) ? length : 0;
}

void Decoder::EndStruct(std::span<const TaggedField> fields,
                        absl::FunctionRef<void(uint32_t tag)> visit) {
  if (!flexible()) return;
  const uint32_t count = Varint();
  Charge(count, 0);
  for (uint32_t i = 0; i < count && status_.ok(); ++i) {
    const uint32_t tag = Varint();
    const uint32_t bytes = Varint();
    if (bytes > remaining()) Fail("a tagged field exceeds the message");
    if (!status_.ok()) return;
    const size_t outer_end = std::exchange(end_, at_ + bytes);
    for (const TaggedField& field : fields)
      if (field.tag == tag && field.in_version) visit(tag);
    at_ = std::exchange(end_, outer_end);
  }
}

}  // namespace varve::server::kafka
