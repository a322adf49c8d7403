#include "server/listeners/grpc/request_decoder.h"

#include <google/protobuf/descriptor.h>
#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/io/zero_copy_stream_impl_lite.h>
#include <grpc/byte_buffer.h>
#include <grpcpp/impl/codegen/config_protobuf.h>
#include <grpcpp/support/proto_buffer_reader.h>
#include <zlib.h>

#include <cstdint>
#include <memory>
#include <string>
#include <type_traits>

#include "absl/status/statusor.h"
#include "common/base/error.h"
#include "common/base/text.h"

namespace varve::server {
namespace {

using google::protobuf::Descriptor;
using google::protobuf::FieldDescriptor;
using google::protobuf::io::ZeroCopyInputStream;

// Walks over the wire format without building anything, and stops at the first limit.
class WireScanner {
 public:
  WireScanner(ZeroCopyInputStream* bytes, const DecodeLimits& limits)
      : in_(bytes), limits_(limits) {}

  // The values of queue headers contain themselves, so the recursion needs a bound.
  absl::Status ScanMessage(const Descriptor& type, int size) {
    if (++depth_ > kMaxDepth)
      return MakeError(Reason::REQUEST_TOO_LARGE, "the request nests more than ", kMaxDepth,
                       " messages deep");
    const auto outer = in_.PushLimit(size);
    while (in_.BytesUntilLimit() > 0) VARVE_RETURN_IF_ERROR(ScanField(type));
    in_.PopLimit(outer);
    --depth_;
    return absl::OkStatus();
  }

 private:
  enum WireType : uint8_t { kVarint = 0, kFixed64 = 1, kLengthDelimited = 2, kFixed32 = 5 };
  static constexpr int kMaxDepth = 64;

  static absl::Status Malformed(const Descriptor& type) {
    return MakeError(Reason::INVALID_REQUEST, "the request is not a valid ", type.name(),
                     " in protobuf's wire format");
  }

  absl::Status Count(bool object) {
    if (++fields_ > limits_.fields)
      return MakeError(Reason::REQUEST_TOO_LARGE, "the request has more than ", limits_.fields,
                       " fields");
    if (object && ++objects_ > limits_.objects)
      return MakeError(Reason::REQUEST_TOO_LARGE, "the request has more than ", limits_.objects,
                       " records, headers and other items");
    return absl::OkStatus();
  }

  absl::Status ScanField(const Descriptor& type) {
    const uint32_t tag = in_.ReadTag();
    if (tag >> 3 == 0) return Malformed(type);
    const FieldDescriptor* field = type.FindFieldByNumber(static_cast<int>(tag >> 3));
    const uint32_t wire_type = tag & 7;
    uint64_t value = 0;
    if (wire_type == kLengthDelimited) {
      if (!in_.ReadVarint64(&value) || value > static_cast<uint64_t>(in_.BytesUntilLimit()))
        return Malformed(type);
      return ScanDelimited(type, field, static_cast<int>(value));
    }
    const bool whole = wire_type == kVarint    ? in_.ReadVarint64(&value)
                       : wire_type == kFixed64 ? in_.Skip(8)
                                               : wire_type == kFixed32 && in_.Skip(4);
    return whole ? Count(field == nullptr) : Malformed(type);
  }

  absl::Status ScanDelimited(const Descriptor& type, const FieldDescriptor* field, int size) {
    if (field != nullptr && field->type() == FieldDescriptor::TYPE_MESSAGE) {
      VARVE_RETURN_IF_ERROR(Count(true));
      return ScanMessage(*field->message_type(), size);
    }
    if (field != nullptr && field->is_packable()) return ScanPacked(type, size);
    // The parser keeps a field of another wire type than its descriptor's as an unknown one.
    const bool known = field != nullptr && field->cpp_type() == FieldDescriptor::CPPTYPE_STRING;
    VARVE_RETURN_IF_ERROR(Count(!known || field->is_repeated()));
    if (known && field->type() == FieldDescriptor::TYPE_STRING) return ScanString(*field, size);
    return in_.Skip(size) ? absl::OkStatus() : Malformed(type);
  }

  // All packed fields of the requests hold varints.
  absl::Status ScanPacked(const Descriptor& type, int size) {
    VARVE_RETURN_IF_ERROR(Count(false));
    const auto outer = in_.PushLimit(size);
    for (uint64_t value = 0; in_.BytesUntilLimit() > 0;) {
      if (!in_.ReadVarint64(&value)) return Malformed(type);
      VARVE_RETURN_IF_ERROR(Count(false));
    }
    in_.PopLimit(outer);
    return absl::OkStatus();
  }

  absl::Status ScanString(const FieldDescriptor& field, int size) {
    const Descriptor& type = *field.containing_type();
    if (static_cast<size_t>(size) > limits_.string_bytes && type.name() != "RecordHeader")
      return MakeError(Reason::INVALID_REQUEST, type.name(), ".", field.name(), " has ", size,
                       " bytes, more than the ", limits_.string_bytes, " of any string");
    if (!in_.ReadString(&text_, size)) return Malformed(type);
    if (IsUtf8(text_)) return absl::OkStatus();
    return MakeError(Reason::INVALID_REQUEST, type.name(), ".", field.name(),
                     " is not UTF-8: ", QuoteText(text_));
  }

  google::protobuf::io::CodedInputStream in_;
  const DecodeLimits& limits_;
  int depth_ = 0;
  size_t fields_ = 0;
  size_t objects_ = 0;
  std::string text_;
};

// The C++ wrapper has no accessor for this flag of the core library's buffer. Its header asserts
// that it is a pointer to that buffer and nothing else.
bool IsTransportCompressed(const grpc::ByteBuffer& wire) {
  static_assert(std::is_standard_layout_v<grpc::ByteBuffer> &&
                sizeof(grpc::ByteBuffer) == sizeof(void*));
  const grpc_byte_buffer* buffer = *reinterpret_cast<grpc_byte_buffer* const*>(&wire);
  return buffer->data.raw.compression != GRPC_COMPRESS_NONE;
}

// gRPC's "gzip" and "deflate" are the two framings that zlib tells apart by their headers.
absl::StatusOr<std::string> InflateRequest(ZeroCopyInputStream* compressed, size_t max_bytes) {
  constexpr int kEitherHeader = 32;
  constexpr size_t kStepBytes = 64 * limits::kKiB;
  z_stream stream{};
  if (inflateInit2(&stream, MAX_WBITS + kEitherHeader) != Z_OK)
    return MakeError(Reason::OVERLOADED, "there is no memory to decompress the request");
  const std::unique_ptr<z_stream, decltype(&inflateEnd)> end(&stream, &inflateEnd);
  std::string out;
  for (int result = Z_OK; result != Z_STREAM_END;) {
    const void* chunk = nullptr;
    int size = 0;
    while (stream.avail_in == 0 && compressed->Next(&chunk, &size)) {
      stream.next_in = static_cast<Bytef*>(const_cast<void*>(chunk));
      stream.avail_in = static_cast<uInt>(size);
    }
    out.resize(stream.total_out + kStepBytes);
    stream.next_out = reinterpret_cast<Bytef*>(out.data()) + stream.total_out;
    stream.avail_out = kStepBytes;
    result = inflate(&stream, Z_NO_FLUSH);
    if (result != Z_OK && result != Z_STREAM_END)
      return MakeError(Reason::INVALID_REQUEST, "the compressed request is damaged or cut short");
    if (stream.total_out > max_bytes)
      return MakeError(Reason::REQUEST_TOO_LARGE, "the request decompresses to more than ",
                       max_bytes, " bytes");
  }
  out.resize(stream.total_out);
  return out;
}

// `scanned` and `parsed` read the same bytes.
absl::Status ScanAndParse(ZeroCopyInputStream* scanned, ZeroCopyInputStream* parsed, size_t size,
                          const DecodeLimits& limits, google::protobuf::Message* out) {
  const Descriptor& type = *out->GetDescriptor();
  VARVE_RETURN_IF_ERROR(WireScanner(scanned, limits).ScanMessage(type, static_cast<int>(size)));
  if (out->ParseFromZeroCopyStream(parsed)) return absl::OkStatus();
  return MakeError(Reason::INVALID_REQUEST, "the request does not parse as a ", type.name());
}

}  // namespace

absl::Status DecodeRequest(const grpc::ByteBuffer& wire, const DecodeLimits& limits,
                           google::protobuf::Message* out) {
  if (!wire.Valid()) return MakeError(Reason::INVALID_REQUEST, "the call has no request message");
  if (wire.Length() > limits.bytes)
    return MakeError(Reason::REQUEST_TOO_LARGE, "the request has ", wire.Length(),
                     " bytes, more than ", limits.bytes);
  // A reader does not change the buffer.
  auto* buffer = const_cast<grpc::ByteBuffer*>(&wire);
  grpc::ProtoBufferReader reader(buffer);
  if (!IsTransportCompressed(wire)) {
    grpc::ProtoBufferReader again(buffer);
    return ScanAndParse(&reader, &again, wire.Length(), limits, out);
  }
  if (!limits.allow_compression)
    return MakeError(Reason::UNSUPPORTED_COMPRESSION, "the request must not be compressed");
  VARVE_ASSIGN_OR_RETURN(const std::string bytes, InflateRequest(&reader, limits.bytes));
  google::protobuf::io::ArrayInputStream scanned(bytes.data(), static_cast<int>(bytes.size()));
  google::protobuf::io::ArrayInputStream parsed(bytes.data(), static_cast<int>(bytes.size()));
  return ScanAndParse(&scanned, &parsed, bytes.size(), limits, out);
}

}  // namespace varve::server
