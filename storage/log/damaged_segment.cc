#include "storage/log/damaged_segment.h"

#include <algorithm>
#include <memory>
#include <set>
#include <string>
#include <utility>

#include "common/base/bytes.h"
#include "common/base/limits.h"

namespace varve::storage {
namespace {

constexpr size_t kDamageWindowBytes = 256 * limits::kKiB;
constexpr size_t kFrameGroupAt = 16;
// A failing read can take seconds, so a search gives up behind so many.
constexpr size_t kMostUnreadableBlocks = 16;

struct PlacedFrame {
  uint64_t position = 0;
  Entry entry;
};
using MaybeFrame = std::optional<PlacedFrame>;

// Finds the frames of a segment that verify. A few unreadable blocks count as zeros. Its errors are
// those of the disk.
class FrameFinder {
 public:
  explicit FrameFinder(const DamagedSegment& damaged) : damaged_(damaged) {}

  absl::StatusOr<MaybeFrame> At(uint64_t position) {
    VARVE_ASSIGN_OR_RETURN(std::string_view bytes, Bytes(position, kEntryHeaderBytes));
    const auto header = DecodeEntryHeader(bytes);
    if (!header.ok() || header->group != damaged_.group ||
        header->last_index >= damaged_.next_index || header->next_offset() > damaged_.next_offset)
      return MaybeFrame();
    VARVE_ASSIGN_OR_RETURN(bytes, Bytes(position, header->frame_bytes()));
    bytes = bytes.substr(0, header->frame_bytes());
    if (!VerifyEntryFrame(bytes).ok()) return MaybeFrame();
    return MaybeFrame({position, {*header, SharedBytes::Copy(bytes)}});
  }

  // The first sound frame behind the damaged one at `position`, which is entry `index`. A record's
  // value may look like a frame, so the bytes are searched only where no length can be trusted.
  absl::StatusOr<MaybeFrame> Behind(uint64_t position, Index index, Offset offset) {
    while (position < damaged_.end) {
      VARVE_ASSIGN_OR_RETURN(const uint64_t length, TrustedLengthAt(position));
      VARVE_ASSIGN_OR_RETURN(position, length > 0 ? position + length : NextCandidate(position));
      VARVE_ASSIGN_OR_RETURN(MaybeFrame frame, At(position));
      if (frame && frame->entry.header.first_index > index &&
          frame->entry.header.base_offset >= offset)
        return frame;
    }
    return MaybeFrame();
  }

  // Of the first unreadable block, or OK.
  [[nodiscard]] const absl::Status& read_failure() const { return read_failure_; }

 private:
  // 0 if the frame's header is damaged.
  absl::StatusOr<uint64_t> TrustedLengthAt(uint64_t position) {
    VARVE_ASSIGN_OR_RETURN(std::string_view bytes, Bytes(position, kEntryHeaderBytes));
    const auto header = DecodeEntryHeader(bytes);
    if (!header.ok() || header->group != damaged_.group) return 0;
    const size_t prefix = EntryPrefixBytes(*header);
    VARVE_ASSIGN_OR_RETURN(bytes, Bytes(position, prefix));
    const bool trusted = bytes.size() >= prefix && HeaderVerifies(*header, bytes.substr(0, prefix));
    return trusted ? header->frame_bytes() : 0;
  }

  // The next position at which a frame header would name this group, or the end.
  absl::StatusOr<uint64_t> NextCandidate(uint64_t position) {
    std::string group;
    ByteWriter(&group).Put<uint64_t>(damaged_.group.value());
    for (++position;;) {
      VARVE_ASSIGN_OR_RETURN(const std::string_view bytes, Bytes(position, kEntryHeaderBytes));
      if (bytes.size() < kEntryHeaderBytes) return damaged_.end;
      const size_t found = bytes.find(group, kFrameGroupAt);
      if (found != std::string_view::npos) return position + found - kFrameGroupAt;
      position += bytes.size() - kFrameGroupAt - group.size() + 1;
    }
  }

  // At least `length` bytes from `position` on, unless the segment or its file ends earlier.
  absl::StatusOr<std::string_view> Bytes(uint64_t position, size_t length) {
    if (position >= damaged_.end || damaged_.segment.foreign()) return std::string_view();
    if (position < window_at_ || position + length > window_at_ + window_.size()) {
      const Segment& segment = damaged_.segment;
      const auto file = segment.context().pool->Get(segment.path());
      // The cause then marks the gap as one that must never be given up.
      if (IsFileMissing(file.status()) && IsFileMissing(damaged_.cause)) return std::string_view();
      VARVE_RETURN_IF_ERROR(file.status());
      window_at_ = position;
      window_.resize(
          std::min<uint64_t>(std::max(length, kDamageWindowBytes), damaged_.end - position));
      VARVE_ASSIGN_OR_RETURN(const size_t read, ReadWindow(**file, length));
      window_.resize(read);
    }
    return std::string_view(window_).substr(position - window_at_);
  }

  // After a failure, reads only the blocks with the `needed` bytes, one at a time.
  absl::StatusOr<size_t> ReadWindow(File& file, size_t needed) {
    if (window_at_ >= careful_until_) {
      auto read = file.ReadAt(window_at_, window_.size(), window_.data());
      if (!IsReadFailure(read.status())) return read;
      careful_until_ = window_at_ + window_.size();
    }
    size_t done = 0;
    while (done < std::min(needed, window_.size())) {
      const uint64_t at = window_at_ + done;
      const size_t length =
          std::min<uint64_t>(limits::kBlockBytes - at % limits::kBlockBytes, window_.size() - done);
      VARVE_ASSIGN_OR_RETURN(const size_t read,
                             ReadInBlock(file, at, length, window_.data() + done));
      done += read;
      if (read < length) break;
    }
    return done;
  }

  absl::StatusOr<size_t> ReadInBlock(File& file, uint64_t position, size_t length, char* out) {
    if (const uint64_t block = position / limits::kBlockBytes; !unreadable_.contains(block)) {
      auto read = file.ReadAt(position, length, out);
      if (!IsReadFailure(read.status()) || unreadable_.size() == kMostUnreadableBlocks) return read;
      unreadable_.insert(block);
      read_failure_.Update(read.status());
    }
    std::fill_n(out, length, '\0');
    return length;
  }

  const DamagedSegment& damaged_;
  uint64_t careful_until_ = 0;     // the end of the last window that failed
  std::set<uint64_t> unreadable_;  // block numbers
  absl::Status read_failure_;
  std::string window_;
  uint64_t window_at_ = 0;
};

// A place at which an entry must begin.
struct FrameCursor {
  uint64_t position;
  Index index;
  Offset offset;
};

// Only a sound frame or the start of the file tells the offset at which a gap begins.
absl::StatusOr<FrameCursor> SoundPlaceBefore(const Segment& segment, FrameFinder& finder,
                                             WalkStart row) {
  for (; row.position > kFileHeaderBytes; row = segment.Before(row.first_index - 1)) {
    VARVE_ASSIGN_OR_RETURN(const MaybeFrame frame, finder.At(row.position));
    if (frame && frame->entry.header.first_index == row.first_index)
      return FrameCursor{row.position, row.first_index, frame->entry.header.base_offset};
    if (row.first_index <= segment.first_index()) break;
  }
  return FrameCursor{kFileHeaderBytes, segment.first_index(), segment.base_offset()};
}

absl::StatusOr<FrameCursor> EndOfGap(const DamagedSegment& damaged, FrameFinder& finder,
                                     const FrameCursor& at) {
  VARVE_ASSIGN_OR_RETURN(const MaybeFrame frame, finder.Behind(at.position, at.index, at.offset));
  if (!frame) return FrameCursor{damaged.end, damaged.next_index, damaged.next_offset};
  return FrameCursor{frame->position, frame->entry.header.first_index,
                     frame->entry.header.base_offset};
}

}  // namespace

absl::StatusOr<std::vector<Entry>> ReadAroundDamage(const DamagedSegment& damaged, Index from,
                                                    Index through, std::optional<Offset> skip_to,
                                                    size_t max_bytes) {
  Segment& segment = damaged.segment;
  FrameFinder finder(damaged);
  const WalkStart row = skip_to ? segment.Before(*skip_to) : segment.Before(from);
  VARVE_ASSIGN_OR_RETURN(FrameCursor at, SoundPlaceBefore(segment, finder, row));
  const auto is_wanted = [&](Index next_index, Offset next_offset) {
    return next_index > from && (!skip_to || next_offset > std::max(*skip_to, at.offset));
  };
  std::vector<Entry> entries;
  size_t bytes = 0;
  while (at.index < damaged.next_index && at.index <= through) {
    absl::StatusOr<MaybeFrame> found = finder.At(at.position);
    if (!found.ok() && !entries.empty()) break;
    VARVE_ASSIGN_OR_RETURN(MaybeFrame frame, std::move(found));
    if (!frame || frame->entry.header.first_index != at.index) {
      if (!entries.empty()) break;
      VARVE_ASSIGN_OR_RETURN(const FrameCursor next, EndOfGap(damaged, finder, at));
      if (is_wanted(next.index, next.offset)) {
        const LogGap gap{at.index, next.index, at.offset, next.offset};
        return finder.read_failure().ok() ? GapError(gap, damaged.cause)
                                          : UnreadableGapError(gap, finder.read_failure());
      }
      at = next;
      continue;
    }
    const EntryHeader header = frame->entry.header;
    if (damaged.extends_index)
      segment.Note(header, MaxRecordTimestamp(header, frame->entry.frame.view()), at.position);
    if (!entries.empty() || is_wanted(header.last_index + 1, header.next_offset())) {
      bytes += header.frame_bytes();
      if (!entries.empty() && bytes > max_bytes) break;
      entries.push_back(std::move(frame->entry));
    }
    at = {at.position + header.frame_bytes(), header.last_index + 1, header.next_offset()};
  }
  return entries;
}

absl::Status ScanAroundDamage(const DamagedSegment& damaged,
                              absl::FunctionRef<void(const Entry&, uint64_t)> on_entry,
                              absl::FunctionRef<void(const LogGap&, uint64_t)> on_gap) {
  FrameFinder finder(damaged);
  FrameCursor at{kFileHeaderBytes, damaged.segment.first_index(), damaged.segment.base_offset()};
  while (at.index < damaged.next_index) {
    VARVE_ASSIGN_OR_RETURN(const MaybeFrame frame, finder.At(at.position));
    if (frame && frame->entry.header.first_index == at.index) {
      const EntryHeader& header = frame->entry.header;
      on_entry(frame->entry, at.position);
      at = {at.position + header.frame_bytes(), header.last_index + 1, header.next_offset()};
      continue;
    }
    VARVE_ASSIGN_OR_RETURN(const FrameCursor next, EndOfGap(damaged, finder, at));
    on_gap({at.index, next.index, at.offset, next.offset}, next.position);
    at = next;
  }
  return absl::OkStatus();
}

}  // namespace varve::storage
