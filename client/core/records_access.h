// RecordsAccess: how the library fills records without copying their bytes.
#ifndef VARVE_CLIENT_CORE_RECORDS_ACCESS_H_
#define VARVE_CLIENT_CORE_RECORDS_ACCESS_H_

#include <memory>
#include <optional>
#include <span>
#include <string_view>
#include <utility>
#include <vector>

#include "varve/record.h"

namespace varve {
inline namespace v0 {

// The fields of a record in a Records object do not count their references, and neither does a
// record that is moved from there. Copy a record that leaves, or take keep() along.
class RecordsAccess {
  using OwnerRef = header_internals::OwnerRef;

 public:
  using Owner = header_internals::BytesOwner;
  using RecordRef = SendArgument::Record;

  static std::vector<ReadRecord>& records(Records& to) { return to.records_; }
  static std::vector<std::shared_ptr<const void>>& keep(Records& to) { return to.keep_; }

  // Makes a T, which derives from Owner. It lives as long as `to`, or a copy of one of its fields.
  template <class T>
  static T* NewOwner(Records& to) {
    T* owner = new T{{[](Owner* self) { delete static_cast<T*>(self); }}};
    to.keep_.push_back(std::make_shared<OwnerRef>(OwnerRef::Adopt(owner)));
    return owner;
  }

  // Fields that point into `owner`. Without an owner, a copy of the field copies the bytes.
  static OwnedBytes Field(std::string_view bytes, Owner* owner) {
    return {bytes, OwnerRef::Uncounted(owner)};
  }
  static OptionalBytes Field(const std::optional<std::string_view>& bytes, Owner* owner) {
    if (!bytes) return {};
    return {bytes->data() == nullptr ? "" : *bytes, OwnerRef::Uncounted(owner)};
  }
  static OwnedHeaders Field(std::span<const HeaderView> headers, Owner* owner) {
    return {headers, OwnerRef::Uncounted(headers.empty() ? nullptr : owner)};
  }

  // The same record for another Records object, which must keep what the first one keeps.
  static ReadRecord Alias(const ReadRecord& record) {
    return {Field(std::string_view(record.topic), record.topic.owner_.get()),
            record.partition,
            record.offset,
            record.timestamp_ms,
            Alias(record.key),
            Alias(record.value),
            Field(record.headers.span(), record.headers.owner_.get()),
            record.receipt};
  }

  // A copy that shares the record's bytes, and counts each owner only once. Its fields must not be
  // moved out of it.
  static ReadRecord Share(const ReadRecord& record) {
    ReadRecord copy = Alias(record);
    copy.topic = record.topic;
    const Owner* const owner = record.topic.owner_.get();
    if (record.key && (!owner || record.key.bytes_.owner_.get() != owner)) copy.key = record.key;
    if (record.value && (!owner || record.value.bytes_.owner_.get() != owner))
      copy.value = record.value;
    if (!record.headers.empty()) copy.headers = record.headers;
    return copy;
  }

  // The record for a program's hook. The result must not outlive `record`, but its copies may.
  static ProducerRecord Lend(const RecordRef& record) {
    return {Field(record.topic, nullptr),   record.partition,
            Field(record.key, nullptr),     Field(record.value, nullptr),
            Field(record.headers, nullptr), record.timestamp_ms};
  }
  static HeaderView Lend(std::string_view key, std::string_view value) {
    return {Field(key, nullptr), Field(std::optional(value), nullptr)};
  }

 private:
  static OptionalBytes Alias(const OptionalBytes& field) {
    return {field.bytes_, OwnerRef::Uncounted(field.bytes_.owner_.get())};
  }
};

}  // namespace v0

namespace client {
// A record to send, whose fields point to the bytes of another.
using RecordRef = RecordsAccess::RecordRef;
}  // namespace client
}  // namespace varve

#endif  // VARVE_CLIENT_CORE_RECORDS_ACCESS_H_
