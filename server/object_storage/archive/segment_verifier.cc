#include "server/object_storage/archive/segment_verifier.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"

namespace varve::server {
namespace {

constexpr int kReadsAtOnce = 4;

}  // namespace

std::string KeyNamedIn(const absl::Status& error, const DirectoryId& generation) {
  const std::string_view text = MessageOf(error);
  const size_t at = std::min(text.find(StrCat("backup/", generation.ToString(), "/")),
                             text.find(ArchivePrefix(generation)));
  if (at == std::string_view::npos) return "";
  return std::string(text.substr(at, text.find_first_of(" :;,\"", at) - at));
}

void SegmentVerifier::Verify(std::vector<Segment> segments, Reply<Outcome> reply) {
  const auto job = std::make_shared<Job>();
  job->reply = std::move(reply);
  job->open_reads = segments.size();
  for (const Segment& segment : segments)
    waiting_.push_back(
        {job, segment, RowKey(segment.place, segment.row), segment.row.object_bytes});
  Advance();
}

void SegmentVerifier::Advance() {
  while (in_flight_ < kReadsAtOnce && !waiting_.empty()) {
    const Read read = std::move(waiting_.front());
    waiting_.pop_front();
    ++in_flight_;
    store_.Get(read.key, {0, read.bytes}, home_,
               lifetime_.Guard([this, read](const absl::StatusOr<ObjectPart>& object) {
                 OnRead(read, object);
               }));
  }
}

void SegmentVerifier::OnRead(const Read& read, const absl::StatusOr<ObjectPart>& object) {
  --in_flight_;
  Job& job = *read.job;
  const absl::Status status = object.ok() ? Check(read, *object) : object.status();
  if (!object.ok() && absl::IsNotFound(status)) {
    job.outcome.missing =
        MakeError(Reason::OFFSET_NOT_AVAILABLE, "object ", read.key, " was missing for a moment");
  } else if (IsUnreadable(status)) {
    job.outcome.damaged.insert(read.key);
  } else if (!status.ok()) {
    job.failure.Update(status);
    job.open_reads -= std::erase_if(waiting_, [&](const Read& one) { return one.job == read.job; });
  }
  const bool last = --job.open_reads == 0;
  Advance();
  if (last) job.failure.ok() ? job.reply(std::move(job.outcome)) : job.reply(job.failure);
}

absl::Status SegmentVerifier::Check(const Read& read, const ObjectPart& object) {
  const std::string_view bytes = object.bytes.view();
  if (bytes.size() != read.bytes) return MakeError(Reason::DATA_LOSS, "the object is cut off");
  for (const ArchiveBlock& block : read.blocks)
    VARVE_RETURN_IF_ERROR(VerifyArchiveBlock(block, bytes.substr(block.position, block.bytes)));
  if (!read.blocks.empty()) return absl::OkStatus();
  VARVE_ASSIGN_OR_RETURN(const SegmentIndex index, DecodeSegmentIndex(read.segment.row, bytes));
  if (read.job->failure.ok()) QueueParts(read, index);
  return absl::OkStatus();
}

// Parts go before the next indexes, so that the jobs end in their order.
void SegmentVerifier::QueueParts(const Read& read, const SegmentIndex& index) {
  const Segment& segment = read.segment;
  std::vector<Read> parts;
  for (const ArchiveBlock& block : index.blocks) {
    if (block.position == 0)
      parts.push_back({read.job, segment, PartKey(segment.place, segment.row.id, block.part)});
    parts.back().blocks.push_back(block);
    parts.back().bytes += block.bytes;
  }
  if (!segment.only_key.empty())
    std::erase_if(parts, [&](const Read& part) { return part.key != segment.only_key; });
  read.job->open_reads += parts.size();
  waiting_.insert(waiting_.begin(), parts.begin(), parts.end());
}

}  // namespace varve::server
