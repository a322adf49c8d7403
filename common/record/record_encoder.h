// Writes one record behind those of a batch. docs/internals/record_batch.md, "Records".
#ifndef VARVE_COMMON_RECORD_RECORD_ENCODER_H_
#define VARVE_COMMON_RECORD_RECORD_ENCODER_H_

#include <cstdint>
#include <cstring>
#include <optional>
#include <string>
#include <string_view>

#include "common/base/varint.h"
#include "common/record/record_view.h"

namespace varve::internal {

using NullableBytes = std::optional<std::string_view>;

inline size_t EncodedBytes(const NullableBytes& bytes) {
  if (!bytes) return 1;  // the varint -1
  return VarintBytes(static_cast<int64_t>(bytes->size())) + bytes->size();
}

// Headers with their count. `Headers` is a range of RecordHeaderView that knows its size.
template <class Headers>
size_t EncodedHeadersBytes(const Headers& headers) {
  size_t total = VarintBytes(static_cast<int64_t>(headers.size()));
  for (const RecordHeaderView& header : headers) {
    total += EncodedBytes(header.key) + EncodedBytes(header.value);
  }
  return total;
}

inline char* PutNullable(const NullableBytes& bytes, char* at) {
  if (!bytes) return EncodeVarint(at, int32_t{-1});
  at = EncodeVarint(at, static_cast<int32_t>(bytes->size()));
  if (!bytes->empty()) std::memcpy(at, bytes->data(), bytes->size());
  return at + bytes->size();
}

// The caller knows that the record fits the format's 31 bits.
template <class Headers>
void AppendRecord(int64_t timestamp_delta, int32_t offset_delta, const NullableBytes& key,
                  const NullableBytes& value, const Headers& headers, std::string* out) {
  const size_t body = 1 + VarintBytes(timestamp_delta) + VarintBytes(offset_delta) +
                      EncodedBytes(key) + EncodedBytes(value) + EncodedHeadersBytes(headers);
  const auto length = static_cast<int32_t>(body);
  const size_t begin = out->size();
  out->resize(begin + VarintBytes(length) + body);
  char* at = EncodeVarint(out->data() + begin, length);
  *at++ = 0;  // attributes
  at = EncodeVarint(at, timestamp_delta);
  at = EncodeVarint(at, offset_delta);
  at = PutNullable(key, at);
  at = PutNullable(value, at);
  at = EncodeVarint(at, static_cast<int32_t>(headers.size()));
  for (const RecordHeaderView& header : headers) {
    at = PutNullable(header.value, PutNullable(header.key, at));
  }
}

}  // namespace varve::internal

#endif  // VARVE_COMMON_RECORD_RECORD_ENCODER_H_
