#include "server/object_storage/archive/archive_reader.h"

#include <algorithm>
#include <limits>

#include "common/base/error.h"
#include "common/base/error_detail.h"
#include "common/log/aborted_ranges.h"
#include "common/log/transaction_state.h"
#include "common/record/record_batch.h"
#include "server/cluster/catalogue.h"

namespace varve::server {
namespace {

constexpr size_t kLargestDownloadBytes = size_t{4} << 20;
constexpr size_t kLargestReadAheadBytes = size_t{32} << 20;
// A window has several downloads, so that one is read while the others are in flight.
constexpr size_t kDownloadsPerWindow = 4;
constexpr int kMostSegmentsAhead = 8;
constexpr size_t kMostArchiveStreams = 10'000;
constexpr Nanos kArchiveStreamExpiry = 3 * kSecond;

size_t DownloadBytesIn(size_t window) {
  return std::min(window / kDownloadsPerWindow, kLargestDownloadBytes);
}

absl::Status ArchiveGap(Offset from, Offset next) {
  absl::Status why = MakeError(Reason::DATA_LOSS, "offsets ", from, " to ", next - 1,
                               " are neither on disk nor among the archived segments");
  SetErrorDetail("next_offset", StrCat(next), &why);
  return why;
}

// Tells the operator how far to trim in order to give the row up.
absl::Status WithEndOf(const ArchiveRow& row, const absl::Status& why) {
  if (ReasonOf(why) != Reason::DATA_LOSS) return why;
  return WithMessage(
      why, StrCat(MessageOf(why), "; the next segment begins at offset ", row.span.next_offset));
}

// Describes the entries as the derived state did while they were local.
StateItems OutcomesOf(const std::vector<Entry>& entries, const SegmentIndex& index) {
  StateItems items;
  if (index.aborted.empty() && index.unknown.empty()) return items;
  for (const Entry& entry : entries) {
    const Offset offset = entry.header.base_offset;
    if (const OffsetRange* unknown = FindRange(index.unknown, offset))
      AddUnknownOutcomes(unknown->from, unknown->to, &items);
    if (FindRange(index.aborted, offset) == nullptr) continue;
    if (const auto batch = RecordBatchView::Parse(entry.payload()); batch.ok())
      items.Put(StateSection::kAbortedRanges,
                AbortedRangeKey({batch->producer_id(), batch->producer_epoch()}, offset),
                AbortedRangeValue(offset));
  }
  return items;
}

}  // namespace

// One pass over a range for records whose value reaches a threshold. To find the maximum, the pass
// raises the threshold above each match, and to the value of each span that it is going to pass.
class ArchiveReader::Search {
 public:
  using Kind = ArchiveQuery::Kind;

  Search(ArchivedRange searched, ArchiveQuery query, Reply<std::optional<OffsetMatch>> done)
      : range(std::move(searched)),
        reply(std::move(done)),
        query_(query),
        begin_(range.from),
        least_(query.least),
        term_before_(static_cast<uint64_t>(std::max<int64_t>(query.least, 1) - 1)) {}

  // The first of the rows or blocks that may hold a match, or null.
  template <class Item>
  const Item* Choose(const std::vector<Item>& items) {
    for (const Item& item : items)
      if (query_.kind == Kind::kMaxRecordTime && trusts_spans_ &&
          item.span.base_offset >= range.from && item.span.next_offset <= range.end)
        least_ = std::max(least_, ValueOf(item.span));
    for (const Item& item : items) {
      if (item.span.base_offset >= range.end) break;
      if (item.span.next_offset <= range.from) continue;
      if (const Offset reached = std::max(passed_, range.from); item.span.base_offset > reached)
        gap_ = {reached, item.span.base_offset};
      if (ValueOf(item.span) >= least_) return &item;
      term_before_ = item.span.last_term;
      passed_ = item.span.next_offset;
    }
    return nullptr;
  }

  absl::Status Visit(const std::vector<Entry>& entries) {
    for (const Entry& entry : entries) {
      if (finished()) break;
      const EntryHeader& header = entry.header;
      const Offset from = std::exchange(range.from, header.next_offset());
      if (query_.kind == Kind::kTerm) {
        if (header.term.value() >= static_cast<uint64_t>(least_)) Finish({from, term_before_});
        term_before_ = header.term;
      } else if (query_.kind == Kind::kAppendTime) {
        if (header.append_time.value() >= least_) Finish({from, header.term, header.append_time});
      } else {
        VARVE_RETURN_IF_ERROR(VisitRecords(entry, from));
      }
    }
    return absl::OkStatus();
  }

  // A batch that was once compacted may state the timestamp of a record that it has lost.
  bool RestartWithoutSpans() {
    if (found || least_ == query_.least || !std::exchange(trusts_spans_, false)) return false;
    range.from = begin_;
    least_ = query_.least;
    return true;
  }

  [[nodiscard]] bool finished() const { return range.from >= range.end; }

  // If the first record after a gap has reached the time, a lost one may have reached it too.
  [[nodiscard]] absl::StatusOr<std::optional<OffsetMatch>> Result() const {
    const bool by_time = query_.kind == Kind::kRecordTime || query_.kind == Kind::kAppendTime;
    if (by_time && found && gap_ && found->offset == gap_->to)
      return ArchiveGap(gap_->from, gap_->to);
    return found;
  }

  ArchivedRange range;  // what is left
  Reply<std::optional<OffsetMatch>> reply;
  std::optional<OffsetMatch> found;

 private:
  [[nodiscard]] int64_t ValueOf(const ArchiveSpan& span) const {
    if (query_.kind == Kind::kTerm) return static_cast<int64_t>(span.last_term.value());
    return (query_.kind == Kind::kAppendTime ? span.max_append_time : span.max_record_time).value();
  }

  void Finish(const OffsetMatch& match) {
    found = match;
    range.from = range.end;
  }

  absl::Status VisitRecords(const Entry& entry, Offset from) {
    VARVE_ASSIGN_OR_RETURN(const RecordBatchView batch, RecordBatchView::Parse(entry.payload()));
    if (batch.max_timestamp().value() < least_) return absl::OkStatus();
    RecordBatchReader reader(batch);
    while (const RecordView* record = reader.Next()) {
      const int64_t time = record->timestamp.value();
      if (record->offset < from || time < least_) continue;
      found = OffsetMatch{record->offset, entry.header.term, record->timestamp,
                          entry.header.append_time};
      if (query_.kind == Kind::kRecordTime || time == std::numeric_limits<int64_t>::max()) {
        range.from = range.end;
        break;
      }
      least_ = time + 1;
    }
    return reader.status();
  }

  const ArchiveQuery query_;
  const Offset begin_;
  int64_t least_;
  Term term_before_;
  Offset passed_;                   // the end of the last span without a match
  std::optional<OffsetRange> gap_;  // the latest one
  bool trusts_spans_ = true;
};

ArchivePlace ArchiveReader::PlaceOf(GroupId group) const {
  return {parts_.catalogue.generation(), group};
}

void ArchiveReader::Descend(GroupId group, const ArchiveRow& within,
                            const std::vector<ArchiveRow>& rows, Choose choose, bool speculative,
                            Reply<Located> reply) {
  const ArchiveRow* chosen = choose(rows);
  if (chosen == nullptr) return reply(Located{within, nullptr});
  const ArchiveRow row = *chosen;
  cache_.Get({RowKey(PlaceOf(group), row), {0, row.object_bytes}, row, speculative},
             [this, group, row, speculative, choose = std::move(choose),
              reply = std::move(reply)](const absl::StatusOr<DownloadedRef>& object) mutable {
               if (!object.ok()) return reply(WithEndOf(row, object.status()));
               if (row.level == 0) return reply(Located{row, *object});
               Descend(group, row, (*object)->rows, std::move(choose), speculative,
                       std::move(reply));
             });
}

void ArchiveReader::Locate(const ArchivedRange& range, bool speculative, Reply<Located> reply) {
  const auto choose = [from = range.from](const std::vector<ArchiveRow>& rows) {
    const auto at = std::partition_point(rows.begin(), rows.end(), [&](const ArchiveRow& row) {
      return row.span.next_offset <= from;
    });
    return at == rows.end() ? nullptr : &*at;
  };
  Descend(range.group, {}, range.list->rows, choose, speculative,
          [from = range.from, end = range.end,
           reply = std::move(reply)](absl::StatusOr<Located> located) mutable {
            if (located.ok() && located->segment == nullptr) return reply(ArchiveGap(from, end));
            if (located.ok() && located->row.span.base_offset > from)
              return reply(ArchiveGap(from, located->row.span.base_offset));
            reply(std::move(located));
          });
}

Download ArchiveReader::BlocksOf(GroupId group, const Located& located, size_t first,
                                 size_t most_bytes) const {
  const std::vector<ArchiveBlock>& blocks = located.segment->index.blocks;
  Download download{PartKey(PlaceOf(group), located.row.id, blocks[first].part),
                    {blocks[first].position, blocks[first].bytes}};
  for (size_t i = first + 1; i < blocks.size() && blocks[i].part == blocks[first].part; ++i) {
    if (download.range.length + blocks[i].bytes > most_bytes) break;
    download.range.length += blocks[i].bytes;
  }
  return download;
}

// Damaged bytes leave the cache, so that a reader sees the object once it is repaired.
absl::StatusOr<std::vector<Entry>> ArchiveReader::Decode(const std::string& part,
                                                         const Downloaded& download,
                                                         const ArchiveBlock& block,
                                                         const ArchivedRange& range,
                                                         size_t max_bytes) {
  absl::StatusOr<std::vector<Entry>> entries =
      DecodeArchivedEntries(download.frames, block.position - download.position,
                            std::max(range.from, block.span.base_offset), range.end, max_bytes);
  if (entries.ok()) return entries;
  cache_.Forget(part, block.position);
  return ObjectError(ObjectState::kDamaged, part,
                     StrCat("is damaged: ", MessageOf(entries.status())));
}

// --- Reads

void ArchiveReader::Read(const ArchivedRange& range, size_t max_bytes,
                         Reply<ArchivedEntries> reply) {
  Locate(range, /*speculative=*/false,
         [this, range, max_bytes,
          reply = std::move(reply)](const absl::StatusOr<Located>& located) mutable {
           if (!located.ok()) return reply(located.status());
           ReadSegment(range, *located, max_bytes, std::move(reply));
         });
}

// A look-up asks for a single entry, and gets no more than its block.
void ArchiveReader::ReadSegment(const ArchivedRange& range, const Located& located,
                                size_t max_bytes, Reply<ArchivedEntries> reply) {
  const bool streams = max_bytes > 1;
  const Stream before = streams ? TakeStream(range) : Stream{};
  const size_t window = streams ? WindowAfter(before.bytes + max_bytes) : 0;
  const size_t block = located.segment->index.BlockOf(range.from);
  Download download = BlocksOf(range.group, located, block, DownloadBytesIn(window));
  auto serve = [this, range, located, block, max_bytes, window, before, key = download.key,
                reply = std::move(reply)](const absl::StatusOr<DownloadedRef>& got) mutable {
    if (!got.ok()) return reply(WithEndOf(located.row, got.status()));
    const SegmentIndex& index = located.segment->index;
    auto entries = Decode(key, **got, index.blocks[block], range, max_bytes);
    if (!entries.ok()) return reply(WithEndOf(located.row, entries.status()));
    Stream after{range.from, before.bytes, parts_.clock.Now(), key, (*got)->position};
    for (const Entry& entry : *entries) after.bytes += entry.frame.size();
    parts_.metrics.read_bytes.Add(after.bytes - before.bytes);
    const Offset next = entries->back().header.next_offset();
    StateItems outcomes = OutcomesOf(*entries, index);
    reply(ArchivedEntries{*std::move(entries), std::move(outcomes)});
    if (window == 0) return;
    if (before.key != after.key || before.position != after.position)
      cache_.MarkFinished(before.key, before.position);
    if (streams_.size() < kMostArchiveStreams) streams_[{range.group, next}] = std::move(after);
    ReadAhead({range.group, range.list, next, range.end}, window, window, kMostSegmentsAhead);
  };
  cache_.Get(std::move(download), std::move(serve));
}

// A fetch that is full drops the last entries of a read, and then asks for them again.
ArchiveReader::Stream ArchiveReader::TakeStream(const ArchivedRange& range) {
  const auto at = streams_.lower_bound({range.group, range.from});
  if (at == streams_.end() || at->first.first != range.group || at->second.from > range.from)
    return {};
  return std::move(streams_.extract(at).mapped());
}

void ArchiveReader::ExpireStreams() {
  std::erase_if(streams_, [now = parts_.clock.Now()](const auto& stream) {
    return now - stream.second.at > kArchiveStreamExpiry;
  });
}

// The readers share half of the cache, which leaves room for the downloads that they are in.
size_t ArchiveReader::WindowAfter(size_t bytes) const {
  const size_t share = parts_.cache_bytes / 2 / (streams_.size() + 1);
  return std::max<size_t>(std::min({2 * bytes, share, kLargestReadAheadBytes}), 1);
}

void ArchiveReader::Prefetch(const ArchivedRange& range) {
  ReadAhead(range, WindowAfter(kDownloadsPerWindow * kArchiveBlockBytes), 1, 1);
}

void ArchiveReader::ReadAhead(ArchivedRange range, size_t window, size_t left, int segments) {
  if (range.from >= range.end || segments == 0) return;
  auto fetch = [this, range, window, left,
                segments](const absl::StatusOr<Located>& located) mutable {
    if (!located.ok()) return;
    const std::vector<ArchiveBlock>& blocks = located->segment->index.blocks;
    for (size_t i = located->segment->index.BlockOf(range.from); i < blocks.size();) {
      const uint32_t part = blocks[i].part;
      const auto end = cache_.Prefetch(BlocksOf(range.group, *located, i, DownloadBytesIn(window)));
      if (!end) return;
      for (; i < blocks.size() && blocks[i].part == part && blocks[i].position < *end; ++i)
        left -= std::min<size_t>(left, blocks[i].bytes);
      if (left == 0) return;
    }
    range.from = located->row.span.next_offset;
    ReadAhead(std::move(range), window, left, segments - 1);
  };
  Locate(range, /*speculative=*/true, std::move(fetch));
}

void ArchiveReader::ReadPage(GroupId group, const ArchiveRow& page,
                             Reply<std::vector<ArchiveRow>> reply) {
  cache_.Get({RowKey(PlaceOf(group), page), {0, page.object_bytes}, page},
             [reply = std::move(reply)](const absl::StatusOr<DownloadedRef>& object) mutable {
               object.ok() ? reply((*object)->rows) : reply(object.status());
             });
}

// --- Searches

void ArchiveReader::Find(ArchivedRange range, ArchiveQuery query,
                         Reply<std::optional<OffsetMatch>> reply) {
  SearchOn(std::make_shared<Search>(std::move(range), query, std::move(reply)));
}

// Each step is a task of its own, so that a long search neither recurses nor holds up reads.
void ArchiveReader::SearchOn(const std::shared_ptr<Search>& search) {
  if (search->finished() && !search->RestartWithoutSpans()) return search->reply(search->Result());
  parts_.home.Post(lifetime_.Guard([this, search] {
    ArchiveRow whole;
    whole.span.next_offset = search->range.end;
    Descend(
        search->range.group, whole, search->range.list->rows,
        [search](const std::vector<ArchiveRow>& rows) { return search->Choose(rows); },
        /*speculative=*/false,
        [this, search](const absl::StatusOr<Located>& located) {
          located.ok() ? SearchSegment(search, *located) : search->reply(located.status());
        });
  }));
}

void ArchiveReader::SearchSegment(const std::shared_ptr<Search>& search, const Located& located) {
  const DownloadedRef& segment = located.segment;
  const ArchiveBlock* block = segment != nullptr ? search->Choose(segment->index.blocks) : nullptr;
  if (block == nullptr) {
    search->range.from = located.row.span.next_offset;
    return SearchOn(search);
  }
  search->range.from = std::max(search->range.from, block->span.base_offset);
  Download download =
      BlocksOf(search->range.group, located, segment->index.BlockOf(search->range.from), 0);
  auto visit = [this, search, block = *block,
                key = download.key](const absl::StatusOr<DownloadedRef>& got) {
    if (!got.ok()) return search->reply(got.status());
    const auto entries = Decode(key, **got, block, search->range, block.bytes);
    const absl::Status status = entries.ok() ? search->Visit(*entries) : entries.status();
    status.ok() ? SearchOn(search) : search->reply(status);
  };
  cache_.Get(std::move(download), std::move(visit));
}

}  // namespace varve::server
