#include "storage/lost_entries.h"

#include <string>
#include <utility>

#include "common/base/bytes.h"
#include "common/base/crc32c.h"
#include "common/base/error.h"
#include "common/base/error_detail.h"
#include "common/record/record_batch.h"
#include "common/record/record_batch_layout.h"
#include "common/record/record_batch_thin.h"

namespace varve::storage {
namespace {

constexpr uint16_t kLostBatchBit = 0x8000;

// Sets the length and the checksum of a batch that consists of its header.
Entry SealEmptyBatch(std::string batch, const EntryHeader& header) {
  constexpr size_t kLengthCountsFrom = batch_layout::kLeaderEpochAt;
  StoreBig(batch.data() + batch_layout::kLengthAt,
           static_cast<int32_t>(batch.size() - kLengthCountsFrom));
  StoreBig<uint32_t>(batch.data() + batch_layout::kCrcAt,
                     Crc32c(std::string_view(batch).substr(batch_layout::kAttributesAt)));
  return FrameBuffer::Copy(batch).Seal(header);
}

absl::Status WithGap(const absl::Status& error, const LogGap& gap) {
  std::string bytes;
  ByteWriter out(&bytes);
  out.Put<uint64_t>(gap.first_index.value());
  out.Put<uint64_t>(gap.next_index.value());
  out.Put<int64_t>(gap.first_offset.value());
  out.Put<int64_t>(gap.next_offset.value());
  return WithFact(error, Fact::kLogGap, bytes);
}

}  // namespace

absl::Status GapError(const LogGap& gap, const absl::Status& cause) {
  const std::string advice = StrCat("; continue at offset ", gap.next_offset);
  absl::Status error =
      gap.has_records()
          ? MakeError(Reason::DATA_LOSS, "offsets ", gap.first_offset, " to ", gap.next_offset - 1,
                      " cannot be read", advice, " (", MessageOf(cause), ")")
          : MakeError(Reason::DATA_LOSS, "entries ", gap.first_index, " to ", gap.next_index - 1,
                      ", which hold no records, cannot be read (", MessageOf(cause), ")");
  SetErrorDetail("next_offset", StrCat(gap.next_offset), &error);
  error = WithFact(WithGap(error, gap), Fact::kAdviceToSkip, advice);
  return IsFileMissing(cause) ? WithFact(error, Fact::kFileMissing) : error;
}

absl::Status UnreadableGapError(const LogGap& gap, const absl::Status& error) {
  return WithGap(AddContext(error, StrCat("entries ", gap.first_index, " to ", gap.next_index - 1)),
                 gap);
}

std::optional<LogGap> GapOf(const absl::Status& status) {
  const std::optional<std::string> bytes = FactOf(status, Fact::kLogGap);
  if (!bytes) return std::nullopt;
  ByteReader in(*bytes);
  return LogGap{Index{in.Get<uint64_t>()}, Index{in.Get<uint64_t>()}, Offset{in.Get<int64_t>()},
                Offset{in.Get<int64_t>()}};
}

// Recovery marks the files that it misses. One that goes later is simply not found.
bool IsFileMissing(const absl::Status& why) {
  return absl::IsNotFound(why) || FactOf(why, Fact::kFileMissing).has_value();
}

bool IsReadFailure(const absl::Status& why) { return FactOf(why, Fact::kReadFailed).has_value(); }

bool ShowsDamage(const absl::Status& why) {
  return ReasonOf(why) == Reason::DATA_LOSS || IsReadFailure(why);
}

Entry MakePlaceholder(EntryHeader header, WallTime max_timestamp) {
  header.flags = header.last_index > header.first_index ? kEntryFlagCompacted : 0;
  header.kind = header.zero_width() ? EntryKind::kBarrier : EntryKind::kData;
  if (header.zero_width()) return FrameBuffer::Copy("").Seal(header);
  std::string batch =
      EmptyRecordBatch(static_cast<int32_t>(header.last_offset - header.base_offset));
  StoreBig(batch.data() + batch_layout::kAttributesAt, kLostBatchBit);
  StoreBig<int64_t>(batch.data() + batch_layout::kMaxTimestampAt, max_timestamp.value());
  return SealEmptyBatch(std::move(batch), header);
}

bool IsPlaceholder(const Entry& entry) {
  return entry.header.payload_bytes == kBatchHeaderBytes && entry.header.kind == EntryKind::kData &&
         LoadBig<uint16_t>(entry.payload().data() + batch_layout::kAttributesAt) == kLostBatchBit;
}

absl::Status PlaceholderError(const Entry& placeholder) {
  const EntryHeader& header = placeholder.header;
  absl::Status error = GapError(
      {header.first_index, header.last_index + 1, header.base_offset, header.next_offset()},
      MakeError(Reason::DATA_LOSS, "they were damaged on every replica and are lost"));
  SetErrorDetail("lost", "true", &error);
  return error;
}

Entry WithoutRecords(const Entry& entry) {
  std::string batch(entry.payload().substr(0, kBatchHeaderBytes));
  char* attributes = batch.data() + batch_layout::kAttributesAt;
  StoreBig(attributes,
           static_cast<uint16_t>(LoadBig<uint16_t>(attributes) & batch_layout::kTransactionalBit));
  StoreBig(batch.data() + batch_layout::kRecordCountAt, int32_t{0});
  return SealEmptyBatch(std::move(batch), entry.header);
}

}  // namespace varve::storage
