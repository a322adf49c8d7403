#include "server/consumer/fetched_records.h"

#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/wire_format_lite.h>

#include <utility>

#include "varve/v1/group.pb.h"

namespace varve::server {
namespace {

using WireFormat = google::protobuf::internal::WireFormatLite;

static_assert(int{v1::FetchResult::kRecordsFieldNumber} ==
              int{v1::ConsumeGroupReply::kRecordsFieldNumber});

constexpr uint32_t kResultTag =
    WireFormat::MakeTag(v1::FetchReply::kResultsFieldNumber, WireFormat::WIRETYPE_LENGTH_DELIMITED);
constexpr uint32_t kRecordTag = WireFormat::MakeTag(v1::FetchResult::kRecordsFieldNumber,
                                                    WireFormat::WIRETYPE_LENGTH_DELIMITED);
constexpr uint32_t kOffsetTag =
    WireFormat::MakeTag(v1::PlainRecord::kOffsetFieldNumber, WireFormat::WIRETYPE_VARINT);

// Each method returns false for malformed input.
class FetchReplyReader {
 public:
  explicit FetchReplyReader(std::string_view bytes)
      : bytes_(bytes),
        in_(reinterpret_cast<const uint8_t*>(bytes.data()), static_cast<int>(bytes.size())) {}

  bool ReadResults(std::vector<FetchedRecords::Result>& results) {
    while (const uint32_t tag = in_.ReadTag())
      if (!(tag == kResultTag ? ReadResult(results.emplace_back()) : Skip(tag))) return false;
    return in_.ConsumedEntireMessage();
  }

 private:
  // Calls `read_field(tag, start)` for each field of the embedded message that comes next.
  template <class ReadField>
  bool ReadMessage(int& size, ReadField read_field) {
    if (!in_.ReadVarintSizeAsInt(&size) || size > in_.BytesUntilLimit()) return false;
    const auto limit = in_.PushLimit(size);
    while (in_.BytesUntilLimit() > 0) {
      const int start = in_.CurrentPosition();
      if (!read_field(in_.ReadTag(), start)) return false;
    }
    in_.PopLimit(limit);
    return true;
  }

  bool ReadResult(FetchedRecords::Result& result) {
    std::string rest;
    int size = 0;
    const bool read = ReadMessage(size, [&](uint32_t tag, int start) {
      if (tag == kRecordTag) return ReadRecord(start, result.records.emplace_back());
      if (!Skip(tag)) return false;
      rest += Since(start);
      return true;
    });
    return read && result.rest.ParseFromString(rest);
  }

  bool ReadRecord(int start, SerialisedRecord& record) {
    uint64_t offset = 0;
    int size = 0;
    const bool read = ReadMessage(size, [&](uint32_t tag, int) {
      return tag == kOffsetTag ? in_.ReadVarint64(&offset) : Skip(tag);
    });
    record = {Since(start), size, static_cast<int64_t>(offset)};
    return read;
  }

  bool Skip(uint32_t tag) { return WireFormat::SkipField(&in_, tag); }
  [[nodiscard]] std::string_view Since(int start) const {
    return bytes_.substr(static_cast<size_t>(start),
                         static_cast<size_t>(in_.CurrentPosition() - start));
  }

  const std::string_view bytes_;
  google::protobuf::io::CodedInputStream in_;
};

}  // namespace

bool FetchedRecords::ParseFromString(std::string serialised) {
  reply = std::make_shared<const std::string>(std::move(serialised));
  results.clear();
  return FetchReplyReader(*reply).ReadResults(results);
}

}  // namespace varve::server
