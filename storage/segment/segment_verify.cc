// Segment: how much of a file that is not what it should be can still be believed.
#include <algorithm>

#include "common/base/error.h"
#include "storage/segment/segment.h"

namespace varve::storage {

absl::Status Segment::Verify(WalkStart start, uint64_t end,
                             absl::FunctionRef<bool(const EntryHeader&, uint64_t)> visit) {
  if (start.position == kFileHeaderBytes) {
    const absl::Status header = CheckHeader();
    const Reason reason = ReasonOf(header);
    if (reason == Reason::FOREIGN_DIRECTORY || reason == Reason::NEWER_FORMAT)
      return Damaged(0, MessageOf(header));
    VARVE_RETURN_IF_ERROR(header);
  }
  return WalkFrom(start, end, true,
                  [&](const EntryHeader& header, uint64_t position, std::string_view) {
                    return visit(header, position);
                  });
}

absl::StatusOr<SegmentPrefix> Segment::VerifiedPrefix(Index through) {
  SegmentPrefix prefix{kFileHeaderBytes, ref_.first_index - 1};
  VARVE_ASSIGN_OR_RETURN(const std::shared_ptr<File> file, context_.pool->Get(path_));
  VARVE_ASSIGN_OR_RETURN(const uint64_t size, file->Size());
  absl::Status status = CheckHeader();
  if (status.ok()) {
    status = WalkFrom({kFileHeaderBytes, ref_.first_index}, std::max(size, prefix.end), true,
                      [&](const EntryHeader& header, uint64_t position, std::string_view) {
                        if (header.last_index > through) return false;
                        prefix = {position + header.frame_bytes(), header.last_index};
                        return true;
                      });
  }
  const Reason reason = ReasonOf(status);
  if (!status.ok() && reason != Reason::DATA_LOSS && reason != Reason::FOREIGN_DIRECTORY)
    return status;
  // Whole by itself, and yet not what is vouched for: nothing says where the difference begins.
  if (status.ok() && prefix.last_index == through)
    prefix = {kFileHeaderBytes, ref_.first_index - 1};
  Forget(prefix.end);
  return prefix;
}

absl::StatusOr<SegmentRest> Segment::RestBehind(uint64_t position, const LogEnd& end) {
  SegmentRest rest{false, end.last_index, position, end};
  VARVE_ASSIGN_OR_RETURN(const std::shared_ptr<File> file, context_.pool->Get(path_));
  VARVE_ASSIGN_OR_RETURN(const uint64_t size, file->Size());
  LogEnd last = end;
  bool decided = true;  // by those who decided before
  const auto visit = [&](const EntryHeader& header, uint64_t at, std::string_view) {
    if (header.base_offset != last.next_offset || header.term < last.last_term ||
        header.append_time < last.append_time)
      return false;
    rest.continues = true;
    rest.last_index = header.last_index;
    last = {header.last_index, header.term, header.next_offset(), header.append_time};
    decided = decided && header.kind != EntryKind::kConfig;
    if (decided) rest.position = at + header.frame_bytes(), rest.end = last;
    return true;
  };
  absl::Status status = WalkFrom({position, end.last_index + 1}, size, true, visit);
  if (!status.ok() && ReasonOf(status) != Reason::DATA_LOSS) return status;
  return rest;
}

}  // namespace varve::storage
