#include "server/listeners/grpc/convert/plain_records.h"

#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/unknown_field_set.h>

#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>

namespace varve::server {
namespace {

// These two take the same calls, so one function gives both the size and the bytes of a message.
struct WireCounter {
  void Varint(uint64_t value) {
    size += google::protobuf::io::CodedOutputStream::VarintSize64(value);
  }
  void Raw(std::string_view bytes) { size += bytes.size(); }
  size_t size = 0;
};

struct WireWriter {
  void Varint(uint64_t value) {
    at = google::protobuf::io::CodedOutputStream::WriteVarint64ToArray(value, at);
  }
  void Raw(std::string_view bytes) {
    at = std::copy_n(reinterpret_cast<const uint8_t*>(bytes.data()), bytes.size(), at);
  }
  uint8_t* at = nullptr;
};

void PutFieldLength(auto& out, int number, size_t length) {
  out.Varint(static_cast<uint64_t>(number) << 3 | 2);
  out.Varint(length);
}

void PutBytesField(auto& out, int number, std::string_view bytes) {
  PutFieldLength(out, number, bytes.size());
  out.Raw(bytes);
}

void PutIntegerField(auto& out, int number, int64_t value) {
  if (value == 0) return;
  out.Varint(static_cast<uint64_t>(number) << 3);
  out.Varint(static_cast<uint64_t>(value));
}

void PutMessageField(auto& out, int number, const auto& put_fields) {
  WireCounter counter;
  put_fields(counter);
  PutFieldLength(out, number, counter.size);
  put_fields(out);
}

void PutPlainRecord(auto& out, const PlainRecord& record) {
  if (record.key) PutBytesField(out, v1::PlainRecord::kKeyFieldNumber, *record.key);
  if (record.value) PutBytesField(out, v1::PlainRecord::kValueFieldNumber, *record.value);
  for (const auto& header : record.headers) {
    PutMessageField(out, v1::PlainRecord::kHeadersFieldNumber, [&](auto& to) {
      const auto& [key, value] = header;
      if (!key.empty()) PutBytesField(to, v1::RecordHeader::kKeyFieldNumber, key);
      if (value) PutBytesField(to, v1::RecordHeader::kValueFieldNumber, *value);
    });
  }
  PutIntegerField(out, v1::PlainRecord::kTimestampMsFieldNumber, record.timestamp_ms);
  PutIntegerField(out, v1::PlainRecord::kOffsetFieldNumber, record.offset.value());
}

void PutPlainRecords(auto& out, const FetchResult& result) {
  for (const PlainRecord& record : result.records)
    PutMessageField(out, v1::FetchResult::kRecordsFieldNumber,
                    [&](auto& to) { PutPlainRecord(to, record); });
}

}  // namespace

void AddPlainRecords(const FetchReply& in, v1::FetchReply* out) {
  if (std::ranges::all_of(in.results, [](const auto& result) { return result.records.empty(); }))
    return;
  google::protobuf::UnknownFieldSet& fields = *out->GetReflection()->MutableUnknownFields(out);
  for (size_t i = 0; i < in.results.size(); ++i) {
    // The JSON API prints fields in the order of their bytes, so the records keep their place.
    v1::FetchResult& result = *out->mutable_results(static_cast<int>(i));
    v1::FetchResult first;
    first.mutable_topic()->swap(*result.mutable_topic());
    first.set_partition(result.partition());
    result.clear_partition();
    const std::string before = first.SerializeAsString(), after = result.SerializeAsString();
    WireCounter counter;
    PutPlainRecords(counter, in.results[i]);
    std::string bytes(before.size() + counter.size + after.size(), '\0');
    WireWriter writer{reinterpret_cast<uint8_t*>(bytes.data())};
    writer.Raw(before);
    PutPlainRecords(writer, in.results[i]);
    writer.Raw(after);
    // The overload that takes the string over has different symbols under gcc and clang.
    fields.AddLengthDelimited(v1::FetchReply::kResultsFieldNumber, bytes);
  }
  out->clear_results();
}

}  // namespace varve::server
