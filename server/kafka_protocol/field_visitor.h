// FieldVisitor: the interface between the generated message structs and the codec.
#ifndef VARVE_SERVER_KAFKA_PROTOCOL_FIELD_VISITOR_H_
#define VARVE_SERVER_KAFKA_PROTOCOL_FIELD_VISITOR_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "absl/functional/function_ref.h"
#include "common/base/bytes.h"
#include "common/base/types.h"
#include "server/kafka_protocol/error_code.h"

namespace varve::server::kafka {

// An API as server/kafka_protocol/messages describes it.
struct ApiInfo {
  std::string_view name;
  int16_t key = 0;
  int16_t min_version = 0;
  int16_t max_version = 0;
  int16_t first_flexible = 0;
};

// Record batches, which the codec never copies or inspects. A request has at most one chunk, a
// slice of its frame. The chunks of a response are sent back to back. Null reads as no chunks.
struct Records {
  std::vector<SharedBytes> chunks;
};

struct TaggedField {
  uint32_t tag = 0;
  bool in_version = false;
  bool is_set = false;  // The value differs from the default, so it must be sent.
};

// The generated Visit function of a message passes each field of one version to a visitor, in wire
// order. The decoder overwrites the fields and the encoder only reads them, so both directions
// share one function per struct. Not thread-safe.
class FieldVisitor {
 public:
  FieldVisitor(const ApiInfo& api, int16_t version)
      : version_(version), flexible_(version >= api.first_flexible) {}
  virtual ~FieldVisitor() = default;

  [[nodiscard]] bool In(int first, int last) const { return first <= version_ && version_ <= last; }
  [[nodiscard]] bool flexible() const { return flexible_; }

  // An integer of `bytes` bytes. Returns the value that the field must hold afterwards.
  virtual int64_t Integer(int64_t value, size_t bytes) = 0;
  virtual void Uuid(TopicId& id) = 0;
  // Returns whether the string is present, that is, not null.
  virtual bool String(std::string& text, bool present, bool nullable) = 0;
  virtual void Bytes(std::string& bytes) = 0;
  virtual void RecordSet(Records& records) = 0;
  // The length of an array, -1 for null. Returns the length that the array must have.
  virtual int64_t Length(int64_t length, bool nullable, size_t element_bytes) = 0;
  // The tagged fields that end a struct in flexible versions, in order of tag.
  virtual void EndStruct(std::span<const TaggedField> fields,
                         absl::FunctionRef<void(uint32_t tag)> visit) = 0;
  void EndStruct();

 private:
  const int16_t version_;
  const bool flexible_;
};

void Visit(FieldVisitor& v, bool& value);
void Visit(FieldVisitor& v, int8_t& value);
void Visit(FieldVisitor& v, int16_t& value);
void Visit(FieldVisitor& v, int32_t& value);
void Visit(FieldVisitor& v, int64_t& value);
void Visit(FieldVisitor& v, double& value);
void Visit(FieldVisitor& v, ErrorCode& value);
void Visit(FieldVisitor& v, TopicId& value);
void Visit(FieldVisitor& v, Records& value);
void Visit(FieldVisitor& v, std::string& value);
// A null string or array is sent as an empty one in versions where it is not `nullable`.
void Visit(FieldVisitor& v, std::optional<std::string>& value, bool nullable);

template <class T>
void Visit(FieldVisitor& v, std::vector<T>& items) {
  const auto length = v.Length(static_cast<int64_t>(items.size()), false, sizeof(T));
  if (static_cast<size_t>(length) != items.size())
    items = std::vector<T>(static_cast<size_t>(length));
  for (T& item : items) Visit(v, item);
}

template <class T>
void Visit(FieldVisitor& v, std::optional<std::vector<T>>& items, bool nullable) {
  const int64_t before = items ? static_cast<int64_t>(items->size()) : nullable ? -1 : 0;
  const int64_t length = v.Length(before, nullable, sizeof(T));
  if (length < 0) return;
  if (!items || length != before) items = std::vector<T>(static_cast<size_t>(length));
  for (T& item : *items) Visit(v, item);
}

// A nullable struct follows a byte that is negative for null.
template <class T>
void Visit(FieldVisitor& v, std::optional<T>& value, bool /*nullable*/) {
  if (v.Integer(value ? 1 : -1, 1) < 0) return;
  if (!value) value = T{};
  Visit(v, *value);
}

}  // namespace varve::server::kafka

#endif  // VARVE_SERVER_KAFKA_PROTOCOL_FIELD_VISITOR_H_
