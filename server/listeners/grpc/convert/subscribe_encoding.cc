#include "server/listeners/grpc/convert/subscribe_encoding.h"

#include <google/protobuf/io/coded_stream.h>

#include <array>
#include <string>
#include <utility>

namespace varve::server {
namespace {

// Copying a smaller batch costs less than a slice of its own.
constexpr size_t kSmallestSharedBatch = 4096;

// The tag and the length of a length-delimited field.
std::string FieldPrefix(int number, size_t length) {
  using google::protobuf::io::CodedOutputStream;
  std::array<uint8_t, 16> bytes{};
  uint8_t* end = CodedOutputStream::WriteTagToArray(number * 8 + 2, bytes.data());
  end = CodedOutputStream::WriteVarint64ToArray(length, end);
  return {bytes.data(), end};
}

grpc::Slice SliceOf(SharedBytes bytes) {
  auto* owner = new SharedBytes(std::move(bytes));
  return {const_cast<char*>(owner->view().data()), owner->size(),
          [](void* released) { delete static_cast<SharedBytes*>(released); }, owner};
}

}  // namespace

grpc::ByteBuffer EncodeSubscribeData(const v1::SubscribeData& data,
                                     const std::vector<Entry>& entries) {
  size_t bytes = 0;
  for (const Entry& entry : entries) bytes += entry.header.payload_bytes;
  const std::string fields =
      data.SerializeAsString() + FieldPrefix(v1::SubscribeData::kBatchesFieldNumber, bytes);
  std::string copied =
      FieldPrefix(v1::SubscribeReply::kDataFieldNumber, fields.size() + bytes) + fields;
  std::vector<grpc::Slice> slices;
  const auto end_copy = [&] {
    if (!copied.empty()) slices.emplace_back(copied);
    copied.clear();
  };
  for (const Entry& entry : entries) {
    if (entry.header.payload_bytes < kSmallestSharedBatch) {
      copied += entry.payload();
      continue;
    }
    end_copy();
    slices.push_back(SliceOf(entry.frame.Slice(kEntryHeaderBytes, entry.header.payload_bytes)));
  }
  end_copy();
  return {slices.data(), slices.size()};
}

}  // namespace varve::server
