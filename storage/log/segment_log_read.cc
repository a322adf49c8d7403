// SegmentLog: reading, from memory where possible, else from files on the cold readers.
#include <algorithm>
#include <limits>
#include <utility>

#include "common/base/check.h"
#include "common/base/error.h"
#include "common/base/limits.h"
#include "storage/log/damaged_segment.h"
#include "storage/log/record_time_search.h"
#include "storage/log/segment_log.h"
#include "storage/lost_entries.h"

namespace varve::storage {
namespace {

// Entries of the cache from `from` on. The mutex is held.
std::vector<Entry> TakeCached(const std::deque<Entry>& cache, Index from, Index through,
                              std::optional<Offset> skip_to, size_t max_bytes) {
  std::vector<Entry> out;
  auto at = std::lower_bound(cache.begin(), cache.end(), from,
                             [](const Entry& e, Index i) { return e.header.last_index < i; });
  size_t bytes = 0;
  for (; at != cache.end() && at->header.first_index <= through; ++at) {
    if (out.empty() && skip_to && (at->header.zero_width() || at->header.last_offset < *skip_to))
      continue;
    bytes += at->frame.size();
    if (!out.empty() && bytes > max_bytes) break;
    out.push_back(*at);
  }
  return out;
}

size_t BytesRead(const ReadResult& result) {
  size_t bytes = 0;
  for (const Entry& entry : result.entries) bytes += entry.frame.size();
  return bytes;
}

// Continues a read from a file with the cached entries that follow it directly, because the file
// may lack a tail that is written later. The mutex is held.
ReadResult WithCachedTail(ReadResult result, const std::deque<Entry>& cache, Index through,
                          size_t max_bytes) {
  const Index next = result.entries.back().header.last_index + 1;
  size_t bytes = BytesRead(result);
  if (cache.empty() || cache.front().header.first_index > next || bytes >= max_bytes) return result;
  for (Entry& entry : TakeCached(cache, next, through, std::nullopt, max_bytes - bytes)) {
    bytes += entry.frame.size();
    if (bytes > max_bytes) break;
    result.entries.push_back(std::move(entry));
  }
  return result;
}

// Where a read finds its first frame, and how far the file may be believed.
struct FilePlace {
  std::shared_ptr<Segment> segment;
  uint64_t end = 0;
  WalkStart start;
  Index last_in_file;   // entries beyond lie in the next segment or in memory
  absl::Status damage;  // why the file ends early, if it does
  uint64_t end_before_damage = 0;
  GroupId group = {};
  Offset next_offset = {};  // behind `last_in_file`
  bool suspect = false;     // then the log does not know what the file should hold
};

// The offset behind the entries that are in files. The mutex is held.
Offset WrittenOffset(const ReplicaFiles& files) {
  const auto next = std::partition_point(
      files.cache.begin(), files.cache.end(),
      [&](const Entry& entry) { return entry.header.last_index <= files.written_index; });
  return next == files.cache.end() ? files.scalars.end.next_offset : next->header.base_offset;
}

// The segment with the entry at `index`, or with `offset`. The mutex is held.
FilePlace Locate(const ReplicaFiles& files, std::optional<Offset> offset, Index index) {
  const size_t i = offset ? SegmentWith(files, *offset) : SegmentWith(files, index);
  const PlacedSegment& placed = files.segments[i];
  FilePlace out{placed.segment, placed.written_end, {}, files.written_index, placed.damage};
  out.end_before_damage = placed.end_before_damage;
  out.group = files.group;
  out.next_offset = WrittenOffset(files);
  out.suspect = !files.suspicion.ok();
  if (i + 1 < files.segments.size()) {
    const Segment& next = *files.segments[i + 1].segment;
    out.last_in_file = std::min(out.last_in_file, next.first_index() - 1);
    out.next_offset = std::min(out.next_offset, next.base_offset());
  }
  return out;
}

absl::Status BelowStart(const ReplicaFiles& files, Index from, std::optional<Offset> offset) {
  if (offset)
    return MakeError(Reason::OFFSET_OUT_OF_RANGE, "offset ", *offset, " is outside the log, ",
                     files.scalars.start.offset, " to ", files.scalars.end.next_offset);
  return MakeError(Reason::OFFSET_OUT_OF_RANGE, "index ", from, " is outside the log, ",
                   files.scalars.start.index, " to ", files.scalars.end.last_index);
}

// An entry that others replaced verifies by itself: when a disk puts back what a file held before a
// truncation, its term tells. The mutex is held.
absl::Status CheckTerms(const ReplicaFiles& files, const FilePlace& place,
                        const std::vector<Entry>& entries) {
  if (!files.suspicion.ok()) return absl::OkStatus();  // its terms may not be known
  for (const Entry& entry : entries) {
    const std::optional<Term> term = TermAt(files, entry.header.first_index);
    if (!term || *term == entry.header.term) continue;
    return MakeError(Reason::DATA_LOSS, "segment \"", place.segment->path(), "\" holds entry ",
                     entry.header.first_index, " of term ", entry.header.term,
                     ", which one of term ", *term, " has replaced");
  }
  return absl::OkStatus();
}

// The last file of a suspect replica may go on behind the log end, if the journal has lost frames.
absl::StatusOr<std::vector<Entry>> ReadBehindEnd(const FilePlace& place, Index from, Index through,
                                                 size_t max_bytes) {
  uint64_t end = std::max(place.end, place.end_before_damage);
  absl::Status cause = place.damage;
  if (cause.ok()) {
    VARVE_ASSIGN_OR_RETURN(const DirectoryEntry file,
                           place.segment->context().files.Stat(place.segment->path()));
    end = file.size;
    cause = MakeError(Reason::DATA_LOSS, "the log ends with index ", place.last_in_file);
  }
  return ReadAroundDamage(
      {*place.segment, place.group, end, Index{std::numeric_limits<uint64_t>::max()},
       Offset{std::numeric_limits<int64_t>::max()}, false, std::move(cause)},
      from, through, std::nullopt, max_bytes);
}

// Every entry that verifies can be read, so that one bad batch does not hide its neighbours. A
// reader never gets a later entry in place of its own. A suspect replica shows what lies behind
// damage only by index, which is how other replicas ask; they check the terms.
absl::StatusOr<std::vector<Entry>> ReadPlace(const FilePlace& place, Index from, Index through,
                                             std::optional<Offset> offset, size_t max_bytes,
                                             absl::FunctionRef<void()> found_damage) {
  if (place.suspect && !offset && from > place.last_in_file)
    return ReadBehindEnd(place, from, through, max_bytes);
  through = std::min(through, place.last_in_file);
  absl::Status cause = place.damage;
  if (cause.ok() || (place.suspect && offset)) {
    auto entries = place.segment->Read(place.start, place.end, from, through, offset, max_bytes);
    if (!ShowsDamage(entries.status()) && !IsFileMissing(entries.status())) return entries;
    found_damage();
    if (place.suspect && offset) return entries;
    cause = entries.status();
  }
  return ReadAroundDamage(
      {*place.segment, place.group, std::max(place.end, place.end_before_damage),
       place.last_in_file + 1, place.next_offset, !place.damage.ok() && !place.suspect,
       std::move(cause)},
      from, through, offset, max_bytes);
}

// One read: memory, then file after file until something is found. It runs on a cold reader. A
// truncation or trim under way may change what is being read: then it begins again.
absl::StatusOr<ReadResult> ReadBlocking(const std::shared_ptr<ReplicaFiles>& replica,
                                        Scrubber& scrubber, Index from,
                                        std::optional<Offset> offset, Index through,
                                        size_t max_bytes) {
  ReplicaFiles& files = *replica;
  std::optional<Offset> sought = offset;  // until the first file was searched
  bool begun = false;                     // the first file was searched
  for (;;) {
    FilePlace place;
    uint64_t truncations = 0;
    uint64_t trims = 0;
    {
      std::lock_guard lock(files.mutex);
      const LogStart& log_start = files.scalars.start;
      if (offset ? *offset < log_start.offset : from < log_start.index)
        return BelowStart(files, from, offset);
      if (!begun && offset) from = std::max(from, log_start.index);
      const bool beyond = from > files.scalars.end.last_index;
      if (files.segments.empty() || from > through ||
          (beyond && (files.suspicion.ok() || offset || begun)))
        return ReadResult{};
      if (!beyond && !files.cache.empty() && files.cache.front().header.first_index <= from)
        return ReadResult{TakeCached(files.cache, from, through, offset, max_bytes)};
      place = Locate(files, sought, from);
      truncations = files.truncations;
      trims = files.trims;
    }
    place.start = sought ? place.segment->Before(*sought) : place.segment->Before(from);
    auto entries = ReadPlace(place, from, through, offset, max_bytes,
                             [&] { scrubber.Examine(replica, place.segment->file()); });
    std::lock_guard lock(files.mutex);
    if (files.truncations != truncations || files.trims != trims) continue;
    if (!entries.ok()) return entries.status();
    VARVE_RETURN_IF_ERROR(CheckTerms(files, place, *entries));
    if (!entries->empty())
      return WithCachedTail(ReadResult{*std::move(entries)}, files.cache, through, max_bytes);
    if (place.suspect && !place.damage.ok()) return place.damage;  // never what lies behind it
    if (!sought && place.last_in_file < from)
      return MakeError(Reason::INTERNAL, "group ", files.group, ": index ", from,
                       " is neither in memory nor in segment \"", place.segment->path(), "\"");
    from = std::max(from, place.last_in_file + 1);
    sought.reset();
    begun = true;
  }
}

struct PacedResult {
  absl::StatusOr<ReadResult> result;
  MonoTime until;  // The reader gets it no earlier.
};

// A read by offset of entries that have left the cache.
struct OffsetRead {
  std::shared_ptr<ReplicaFiles> files;
  std::shared_ptr<Scrubber> scrubber;
  std::shared_ptr<ReadPacer> pacer;
  std::shared_ptr<ReadAhead> ahead;
  std::shared_ptr<IoPool> readers;
  const Clock& clock;
  Index start;
  Offset offset;
  Index through;
  size_t max_bytes;

  [[nodiscard]] uint64_t Changes() const {
    const std::lock_guard lock(files->mutex);
    return files->truncations + files->trims;
  }

  // A read waits for the one that reads its entries ahead, and then takes them.
  [[nodiscard]] IoPool::Key key() const { return {files->group, offset}; }

  // Runs on a cold reader.
  [[nodiscard]] PacedResult FromFiles() const {
    const ReadPacer::Start begun = pacer->BeforeRead(clock.Now());
    auto result = ReadBlocking(files, *scrubber, start, offset, through, max_bytes);
    const MonoTime now = clock.Now();
    const Nanos wait = result.ok() ? pacer->WaitAfterRead(BytesRead(*result), begun, now) : 0;
    return {std::move(result), now + wait};
  }

  // The run may have been read for another reader, with other limits.
  [[nodiscard]] std::optional<PacedResult> TakeAhead() const {
    std::optional<ReadAhead::Run> run = ahead->Take(files->group, offset);
    if (!run || run->log.lock() != files || run->changes != Changes()) return std::nullopt;
    ReadResult result{std::move(run->entries)};
    if (BytesRead(result) > max_bytes || result.entries.back().header.first_index > through)
      return std::nullopt;
    return PacedResult{std::move(result), run->paced_until};
  }

  // Reads what follows `got` ahead, unless the reader is being held back.
  void Continue(const PacedResult& got) const {
    if (!got.result.ok() || got.result->entries.empty() || got.until > clock.Now()) return;
    const EntryHeader& last = got.result->entries.back().header;
    if (!ahead->IsBacklog(BytesRead(*got.result), max_bytes) || last.last_index >= through) return;
    OffsetRead next = *this;
    next.offset = last.next_offset();
    if (!ahead->Reserve(files->group, next.offset, max_bytes)) return;
    auto read_ahead = [next] {
      ReadAhead::Run run{next.files, next.Changes()};
      if (PacedResult read = next.FromFiles(); read.result.ok()) {
        run.entries = std::move(read.result->entries);
        run.paced_until = read.until;
      }
      next.ahead->Fill(next.files->group, next.offset, std::move(run));
    };
    readers->Post(std::move(read_ahead), next.key());
  }
};

// Searches the entries [from, last] of a damaged segment. Append times only grow, so unreadable
// records matter only if no sound entry behind them is older than `time`.
absl::Status SearchDamaged(const std::shared_ptr<ReplicaFiles>& replica, Scrubber& scrubber,
                           Index from, Index last, WallTime time,
                           absl::FunctionRef<bool(const EntryHeader&)> visit) {
  absl::Status doubt;
  // The entry behind the segment may clear the doubt.
  while (from <= last || !doubt.ok()) {
    const auto read = ReadBlocking(replica, scrubber, from, std::nullopt, std::max(from, last),
                                   limits::kIndexIntervalBytes);
    if (const std::optional<LogGap> gap = GapOf(read.status())) {
      if (gap->has_records()) doubt.Update(read.status());
      from = gap->next_index;
      continue;
    }
    if (!read.ok()) return read.status();
    if (read->entries.empty()) break;
    for (const Entry& entry : read->entries) {
      if (entry.header.append_time >= time && !doubt.ok()) return doubt;
      doubt = absl::OkStatus();
      if (!visit(entry.header)) return doubt;
      from = entry.header.last_index + 1;
    }
  }
  return doubt;
}

absl::Status SearchSegments(const std::shared_ptr<ReplicaFiles>& replica, Scrubber& scrubber,
                            const std::vector<PlacedSegment>& places, Index written, WallTime time,
                            absl::FunctionRef<bool(const EntryHeader&)> visit) {
  bool goes_on = true;
  const auto step = [&](const EntryHeader& header) { return goes_on = visit(header); };
  for (size_t i = 0; i < places.size() && goes_on; ++i) {
    const PlacedSegment& placed = places[i];
    Segment& segment = *placed.segment;
    if (placed.damage.ok()) {
      if (segment.max_append_time() < time) continue;
      const absl::Status status =
          segment.Walk(segment.BeforeTime(time), placed.written_end, false,
                       [&](const EntryHeader& header, uint64_t) { return step(header); });
      if (status.ok()) continue;
      if (!ShowsDamage(status) && !IsFileMissing(status)) return status;
    }
    const Index last = i + 1 < places.size() ? places[i + 1].segment->first_index() - 1 : written;
    VARVE_RETURN_IF_ERROR(
        SearchDamaged(replica, scrubber, segment.BeforeTime(time).first_index, last, time, step));
  }
  return absl::OkStatus();
}

absl::StatusOr<std::optional<TimeLookup>> FindTimeBlocking(
    const std::shared_ptr<ReplicaFiles>& replica, Scrubber& scrubber, WallTime time,
    Index through) {
  ReplicaFiles& files = *replica;
  std::optional<TimeLookup> found;
  Offset log_start;
  const auto visit = [&](const EntryHeader& header) {
    if (header.first_index > through) return false;
    if (header.kind == EntryKind::kData && header.append_time >= time &&
        header.last_offset >= log_start) {
      found = TimeLookup{header.first_index, std::max(header.base_offset, log_start),
                         header.append_time};
      return false;
    }
    return true;
  };
  for (;;) {
    std::vector<PlacedSegment> places;
    uint64_t truncations = 0;
    uint64_t trims = 0;
    Index written;
    {
      std::lock_guard lock(files.mutex);
      // Nobody waits for it, and of a removed log nothing may ever be written.
      if (!files.log_open) return std::nullopt;
      places = files.segments;
      truncations = files.truncations;
      trims = files.trims;
      log_start = files.scalars.start.offset;
      written = files.written_index;
    }
    absl::Status status = SearchSegments(replica, scrubber, places, written, time, visit);
    std::lock_guard lock(files.mutex);
    const bool changed = files.truncations != truncations || files.trims != trims;
    if (!status.ok() && !changed) return status;
    if (found && !changed) return found;
    found.reset();
    // What was written to files since the search began may have left memory again.
    const Index next = files.cache.empty() ? files.scalars.end.last_index + 1
                                           : files.cache.front().header.first_index;
    if (changed || next > written + 1) continue;
    for (const Entry& entry : files.cache)
      if (!visit(entry.header)) break;
    return found;
  }
}

// The sound file with `offset`, unless the entry is in memory or outside the log.
std::optional<FilePlace> LocateUncached(ReplicaFiles& files, Offset offset) {
  const std::lock_guard lock(files.mutex);
  if (files.segments.empty() || offset < files.scalars.start.offset ||
      (!files.cache.empty() && offset >= files.cache.front().header.base_offset))
    return std::nullopt;
  FilePlace place = Locate(files, offset, Index{});
  if (place.suspect || !place.damage.ok() || offset >= place.next_offset) return std::nullopt;
  return place;
}

PlacedEntries ReadAroundBlocking(ReplicaFiles& files, Offset offset) {
  const std::optional<FilePlace> place = LocateUncached(files, offset);
  if (!place) return {};
  WalkStart next = place->segment->Before(offset);
  PlacedEntries out{next.position, {}};
  // The interval's last frame may be large, so it is read only if it has the offset.
  for (const size_t max_bytes : {limits::kIndexIntervalBytes, size_t{1}}) {
    auto run = place->segment->Read(next, place->end, next.first_index, place->last_in_file,
                                    std::nullopt, max_bytes);
    if (!run.ok() || run->empty()) return {};
    for (Entry& entry : *run) {
      next = {next.position + entry.frame.size(), entry.header.last_index + 1};
      out.entries.push_back(std::move(entry));
    }
    if (out.entries.back().header.last_offset >= offset) break;
  }
  const std::lock_guard lock(files.mutex);
  if (!CheckTerms(files, *place, out.entries).ok()) return {};
  return out;
}

// Returns false if the file cannot be read.
bool ReadExtentBlocking(ReplicaFiles& files, const Extent& extent, std::string* bytes) {
  const std::optional<FilePlace> place = LocateUncached(files, extent.offset);
  if (!place) return true;
  const auto file = place->segment->context().pool->Get(place->segment->path());
  if (!file.ok()) return false;
  bytes->resize(extent.length);
  const auto read = (*file)->ReadAt(extent.position, bytes->size(), bytes->data());
  bytes->resize(read.value_or(0));
  return read.ok();
}

}  // namespace

const ExtentReader& ExtentReader::Of(const PartitionLog& log) {
  return dynamic_cast<const SegmentLog&>(log);
}

void SegmentLog::ReadAround(Offset offset, absl::AnyInvocable<void(PlacedEntries)> done) const {
  auto answer = OnShard(std::move(done));
  if (!LocateUncached(*files_, offset)) return answer(PlacedEntries{});
  parts_.cold_readers->Post([files = files_, offset, answer = std::move(answer)]() mutable {
    answer(ReadAroundBlocking(*files, offset));
  });
}

void SegmentLog::ReadExtents(std::vector<Extent> extents,
                             absl::AnyInvocable<void(std::vector<std::string>)> done) const {
  parts_.cold_readers->Post(
      [files = files_, extents = std::move(extents), answer = OnShard(std::move(done))]() mutable {
        std::vector<std::string> all(extents.size());
        // A failing read can take seconds, so the first one ends the task.
        for (size_t i = 0; i < all.size(); ++i)
          if (!ReadExtentBlocking(*files, extents[i], &all[i])) break;
        answer(std::move(all));
      });
}

std::vector<Entry> SegmentLog::ReadCached(Index from, Index through, size_t max_bytes) const {
  std::lock_guard lock(files_->mutex);
  if (files_->cache.empty() || from < files_->cache.front().header.first_index ||
      from < files_->scalars.start.index)
    return {};
  return TakeCached(files_->cache, from, through, std::nullopt, max_bytes);
}

void SegmentLog::Read(Index from, Index through, size_t max_bytes, ReadDone done) {
  auto answer = OnShard(std::move(done));
  const bool beyond = from > files_->scalars.end.last_index;
  if (from < files_->scalars.start.index || (beyond && (suspicion().ok() || from > through)))
    return answer(MakeError(Reason::OFFSET_OUT_OF_RANGE, "index ", from, " is outside the log, ",
                            files_->scalars.start.index, " to ", files_->scalars.end.last_index));
  {
    std::lock_guard lock(files_->mutex);
    if (!beyond && !files_->cache.empty() && from >= files_->cache.front().header.first_index)
      return answer(ReadResult{TakeCached(files_->cache, from, through, std::nullopt, max_bytes)});
  }
  parts_.cold_readers->Post([files = files_, scrubber = parts_.scrubber, from, through, max_bytes,
                             answer = std::move(answer)]() mutable {
    answer(ReadBlocking(files, *scrubber, from, std::nullopt, through, max_bytes));
  });
}

void SegmentLog::ReadOffset(Offset offset, Index through, size_t max_bytes, ReadDone done) {
  const auto answer = [&](auto result) { OnShard(std::move(done))(std::move(result)); };
  if (offset < files_->scalars.start.offset || offset > files_->scalars.end.next_offset)
    return answer(MakeError(Reason::OFFSET_OUT_OF_RANGE, "offset ", offset, " is outside the log, ",
                            files_->scalars.start.offset, " to ", files_->scalars.end.next_offset));
  {
    std::lock_guard lock(files_->mutex);
    if (!files_->cache.empty() && offset >= files_->cache.front().header.base_offset) {
      const auto at =
          std::partition_point(files_->cache.begin(), files_->cache.end(),
                               [&](const Entry& e) { return e.header.last_offset < offset; });
      const Index from =
          at == files_->cache.end() ? files_->scalars.end.last_index + 1 : at->header.first_index;
      return answer(ReadResult{TakeCached(files_->cache, from, through, offset, max_bytes)});
    }
  }
  const OffsetRead read{files_,
                        parts_.scrubber,
                        parts_.pacer,
                        parts_.ahead,
                        parts_.cold_readers,
                        parts_.clock,
                        files_->scalars.start.index,
                        offset,
                        through,
                        max_bytes};
  // Delaying the answer holds back this consumer, and no read that is queued behind it.
  auto reply = [&shard = shard_, &clock = parts_.clock,
                done = lifetime_.Guard(std::move(done))](PacedResult paced) mutable {
    auto deliver = [done = std::move(done), result = std::move(paced.result)]() mutable {
      done(std::move(result));
    };
    if (paced.until <= clock.Now()) return shard.Post(std::move(deliver));
    shard.RunAt(paced.until, std::move(deliver));
  };
  if (std::optional<PacedResult> ready = read.TakeAhead()) {
    read.Continue(*ready);
    return reply(*std::move(ready));
  }
  auto from_files = [read, reply = std::move(reply)]() mutable {
    std::optional<PacedResult> result = read.TakeAhead();
    if (!result) result = read.FromFiles();
    read.Continue(*result);
    reply(*std::move(result));
  };
  parts_.cold_readers->Post(std::move(from_files), read.key());
}

void SegmentLog::FindRecordTime(std::optional<WallTime> time, Offset end, RecordDone done) {
  parts_.cold_readers->Post([files = files_, scrubber = parts_.scrubber, time, end,
                             answer = OnShard(std::move(done))]() mutable {
    const auto read = [&](Offset from, size_t max_bytes) {
      return ReadBlocking(files, *scrubber, Index{}, from,
                          Index{std::numeric_limits<uint64_t>::max()}, max_bytes);
    };
    answer(SearchRecordTime(*files, read, time, end));
  });
}

void SegmentLog::FindAppendTime(WallTime time, Index through, TimeDone done) {
  parts_.cold_readers->Post([files = files_, scrubber = parts_.scrubber, time, through,
                             answer = OnShard(std::move(done))]() mutable {
    answer(FindTimeBlocking(files, *scrubber, time, through));
  });
}

}  // namespace varve::storage
