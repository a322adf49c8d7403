// Decoder and Encoder: Kafka's wire format for the messages that server/kafka_protocol/messages
// describes.
#ifndef VARVE_SERVER_KAFKA_PROTOCOL_CODEC_H_
#define VARVE_SERVER_KAFKA_PROTOCOL_CODEC_H_

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "common/base/bytes.h"
#include "server/kafka_protocol/field_visitor.h"

namespace varve::server::kafka {

// Array elements and tagged fields in one request. It allows every partition of a full broker.
inline constexpr size_t kMaxRequestElements = 250'000;
// Memory that the decoded form of one request may take, without its record batches.
inline constexpr size_t kMaxDecodedBytes = size_t{32} << 20;
// The protocol's limit for a string. The encoder cuts longer ones, such as error messages.
inline constexpr size_t kMaxStringBytes = 32'767;
inline constexpr int16_t kApiVersionsKey = 18;

// The part of a request header that is the same in every version.
struct RequestHeader {
  int16_t api_key = 0;
  int16_t version = 0;
  int32_t correlation_id = 0;
  std::string client_id;
  size_t bytes = 0;  // Its length in the frame. Tagged fields follow in flexible versions.
};
// `frame` excludes the length prefix. Fails with INVALID_REQUEST.
absl::StatusOr<RequestHeader> DecodeRequestHeader(std::string_view frame);

// Reads one message from untrusted bytes. It checks every length against the remaining bytes and
// the limits above before it allocates. After the first error all fields read as empty. Like Kafka,
// it skips unknown tagged fields and ignores bytes after the message. Not thread-safe.
class Decoder final : public FieldVisitor {
 public:
  Decoder(const ApiInfo& api, int16_t version, SharedBytes input);

  // OK, or INVALID_REQUEST or REQUEST_TOO_LARGE with the position of the first error.
  [[nodiscard]] const absl::Status& status() const { return status_; }
  [[nodiscard]] size_t allocated_bytes() const { return allocated_; }
  [[nodiscard]] size_t remaining() const { return end_ - at_; }

  using FieldVisitor::EndStruct;
  int64_t Integer(int64_t value, size_t bytes) override;
  void Uuid(TopicId& id) override;
  bool String(std::string& text, bool present, bool nullable) override;
  void Bytes(std::string& bytes) override;
  void RecordSet(Records& records) override;
  int64_t Length(int64_t length, bool nullable, size_t element_bytes) override;
  void EndStruct(std::span<const TaggedField> fields,
                 absl::FunctionRef<void(uint32_t tag)> visit) override;

 private:
  std::string_view Take(size_t bytes);
  uint32_t Varint();
  // Reads a length that cannot exceed the remaining bytes; -1 is null.
  int64_t Prefix(size_t classic_bytes, bool nullable);
  bool Charge(size_t elements, size_t bytes);
  void Fail(std::string_view problem);

  const SharedBytes input_;
  size_t at_ = 0;
  size_t end_ = 0;
  size_t elements_ = 0;
  size_t allocated_ = 0;
  absl::Status status_;
};

// Writes one frame: the length prefix, then whatever is visited. Not thread-safe.
class Encoder final : public FieldVisitor {
 public:
  Encoder(const ApiInfo& api, int16_t version);

  // Returns the frame in pieces. Large record batches are shared, not copied.
  std::vector<SharedBytes> Finish() &&;
  // Appends fields that are already encoded, without copying them.
  void AppendEncoded(SharedBytes bytes) { splices_.push_back({buffer_.size(), std::move(bytes)}); }

  using FieldVisitor::EndStruct;
  int64_t Integer(int64_t value, size_t bytes) override;
  void Uuid(TopicId& id) override;
  bool String(std::string& text, bool present, bool nullable) override;
  void Bytes(std::string& bytes) override;
  void RecordSet(Records& records) override;
  int64_t Length(int64_t length, bool nullable, size_t element_bytes) override;
  void EndStruct(std::span<const TaggedField> fields,
                 absl::FunctionRef<void(uint32_t tag)> visit) override;

 private:
  // Shared bytes that belong before position `at` of the buffer.
  struct Splice {
    size_t at = 0;
    SharedBytes bytes;
  };
  void Prefix(int64_t length, size_t classic_bytes);

  std::string buffer_;
  std::vector<Splice> splices_;
};

// Returns an encoder that has written the header of a response.
Encoder BeginResponse(const ApiInfo& api, int16_t version, int32_t correlation_id);

}  // namespace varve::server::kafka

#endif  // VARVE_SERVER_KAFKA_PROTOCOL_CODEC_H_
