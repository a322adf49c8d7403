// Segment: one file of a log: frames back to back, found again through a sparse index.
#ifndef VARVE_STORAGE_SEGMENT_SEGMENT_H_
#define VARVE_STORAGE_SEGMENT_SEGMENT_H_

#include <atomic>
#include <map>
#include <memory>
#include <mutex>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "common/log/entry.h"
#include "storage/disk/file_pool.h"
#include "storage/format/file_header.h"
#include "storage/format/index_row.h"
#include "storage/journal.h"
#include "storage/recovery_table.h"
#include "storage/replica_state.h"
#include "storage/segment/index_cache.h"
#include "storage/segment/segment_context.h"

namespace varve::storage {

// Rows of the index that its file does not hold yet.
struct UnsavedRows {
  uint64_t generation = 0;  // a truncation since makes them void
  size_t begin = 0;
  size_t count = 0;
  std::string bytes;
};

// A place in a segment from which frames can be walked.
struct WalkStart {
  uint64_t position = 0;
  Index first_index;
};

// What of a segment verifies from its beginning on.
struct SegmentPrefix {
  uint64_t end = 0;
  Index last_index;
};

// What of a segment verifies behind the end that is vouched for.
struct SegmentRest {
  bool continues = false;  // some entry there continues the log
  Index last_index;        // of the last one that does
  // Where it ends with those entries; before the first Config entry, which says who else decides.
  uint64_t position = 0;
  LogEnd end;
};

// Largest record timestamp of a frame of which at least the batch's header is given; -1 for a frame
// without records.
WallTime MaxRecordTimestamp(const EntryHeader& header, std::string_view frame);

// Thread-safe. The segment has no opinion about where it ends: its owner says how far it may be
// read. The index is a hint in memory, kept up by the owner's appends and saved beside the segment.
// Once the segment is sealed, the index leaves memory and is loaded on demand.
class Segment {
 public:
  Segment(const SegmentContext& context, std::string_view directory, GroupId group, SegmentRef ref);

  [[nodiscard]] FileNumber file() const { return ref_.file; }
  [[nodiscard]] Offset base_offset() const { return ref_.base_offset; }
  [[nodiscard]] Index first_index() const { return ref_.first_index; }
  [[nodiscard]] const std::string& path() const { return path_; }

  // --- index; these never block
  // The frame of `entry` lies at `position`, behind all noted before.
  void Note(const EntryHeader& entry, WallTime max_record_timestamp, uint64_t position);
  // Forgets what lies at or beyond `position`.
  void Forget(uint64_t position);
  // Largest append time noted.
  [[nodiscard]] WallTime max_append_time() const;
  [[nodiscard]] SegmentTimes times() const;
  // Frees the index of a closed segment whose file is complete up to `end`.
  void Seal(uint64_t end);
  // Takes the place of Load for such a segment. The first read checks the file's header.
  void SealUnread(uint64_t end, const SegmentTimes& times);
  [[nodiscard]] bool sealed() const { return sealed_end_ != 0; }
  // Whether that read found the file to be of another directory, or of a newer format. Its frames
  // must not be served, even if they verify.
  [[nodiscard]] bool foreign() const { return foreign_; }
  // Null if the rows would have to be loaded.
  [[nodiscard]] SharedRows RowsInMemory() const;

  // --- index; these block if the segment is sealed, so the caller must not hold a replica's mutex.
  // Rows that cannot be loaded make a search begin further back.
  [[nodiscard]] SharedRows Rows() const;
  // Nearest row at or before what is sought; the segment's first frame when there is none.
  [[nodiscard]] WalkStart Before(Index index) const;
  [[nodiscard]] WalkStart Before(Offset offset) const;
  // Last row before which every append time is below `time`.
  [[nodiscard]] WalkStart BeforeTime(WallTime time) const;
  // An offset below which every record timestamp of the segment is below `time`; none if all are.
  [[nodiscard]] std::optional<Offset> BeforeRecordTime(WallTime time) const;
  // The largest record timestamp that the index knows of below `end`. It may belong to a record
  // that was truncated since.
  [[nodiscard]] WallTime MaxRecordTimeBelow(Offset end) const;

  // --- files; these block
  // Creates the file with its header; it is durable after a sync of file and directory.
  absl::Status Create();
  // Again, into a file that exists.
  absl::Status WriteHeader();
  // Whether the file begins with this segment's header.
  absl::Status CheckHeader() const;
  // The next SyncData syncs the file whether or not anything was written.
  absl::Status Touch();
  // `uncached`: see File::WriteUncached.
  absl::Status Write(uint64_t position, std::span<const Entry> entries, bool uncached = false);
  // The pieces may begin and end within a frame.
  absl::Status WriteBytes(uint64_t position, std::span<const std::string_view> pieces,
                          bool uncached);
  // Has the disk begin with what was written, once that is 256 KiB: left to the next sync, all
  // would come at once, and the journal's syncs would wait behind it. An error counts like one of a
  // sync.
  absl::Status WriteBackEnough();
  absl::Status Truncate(uint64_t position);
  absl::Status SyncData();
  // Removes index and segment.
  absl::Status Remove();
  // Rows of frames below `end`, which the owner knows to lie in the file.
  [[nodiscard]] UnsavedRows TakeUnsavedRows(uint64_t end) const;
  // Writes them to the index file, unless a truncation or the removal came in between.
  absl::Status SaveIndex(const UnsavedRows& rows);
  // Fills the index from its file, as far as its rows validate below `end`, then from the frames.
  // An index file that holds anything else is removed.
  // Checks the file's header and that the frames end exactly at `end`; DATA_LOSS otherwise.
  // `trace`, if given, counts what became of the index file.
  absl::Status Load(uint64_t end, RecoveryTrace* trace = nullptr);
  // As Load, where the end is known by its last entry: returns the position behind it.
  absl::StatusOr<uint64_t> LoadUpTo(const LogEnd& end, RecoveryTrace* trace = nullptr);
  // Of a segment that did not load: verifies every byte from the beginning on up to the entry
  // `through`, the last that it should hold. What lies beyond is forgotten by the index. An error
  // is one of the disk.
  absl::StatusOr<SegmentPrefix> VerifiedPrefix(Index through);
  // Of a segment that ends at `position` with the log's last entry, `end`: what follows. An error
  // is one of the disk.
  absl::StatusOr<SegmentRest> RestBehind(uint64_t position, const LogEnd& end);
  // Where to walk from for the first frame below `end` of a term beyond `term`: reads the headers
  // of a few rows, as terms only grow. It may be further back than need be. `read`: what earlier
  // searches of this file have read.
  using TermsRead = std::map<uint64_t, std::optional<Term>>;  // by position
  [[nodiscard]] WalkStart BeforeTermBeyond(Term term, uint64_t end, TermsRead* read);
  // Calls `visit` for frames from `start` on below `end` until it returns false. The headers are
  // decoded; with `verify`, whole frames are verified.
  absl::Status Walk(WalkStart start, uint64_t end, bool verify,
                    absl::FunctionRef<bool(const EntryHeader&, uint64_t position)> visit);
  // Like Walk with `verify`, but a frame must begin at `start`, and the index is not used. From the
  // first frame on, it checks the file's header too.
  absl::Status Verify(WalkStart start, uint64_t end,
                      absl::FunctionRef<bool(const EntryHeader&, uint64_t position)> visit);
  // For who believes what headers say: frames whose header fails its checksum are left out, which
  // shows as a gap between indices. Records are not read.
  absl::Status WalkHeaders(WalkStart start, uint64_t end,
                           absl::FunctionRef<bool(const EntryHeader&, uint64_t position)> visit);
  // Verified entries [from, through] below position `end`: at most `max_bytes` but at least one.
  // `skip_to`: leaves out entries without records at or beyond that offset.
  absl::StatusOr<std::vector<Entry>> Read(WalkStart start, uint64_t end, Index from, Index through,
                                          std::optional<Offset> skip_to, size_t max_bytes);

  [[nodiscard]] const SegmentContext& context() const { return context_; }

 private:
  struct IndexFile {
    std::vector<IndexRow> rows;
    IndexSeen seen = IndexSeen::kMissing;  // kIntact: the file holds exactly these rows
    bool read_failed = false;              // if so, the file may be intact whatever was seen
  };
  [[nodiscard]] std::string IndexPath() const;
  absl::Status RemoveIndex();
  absl::Status RemoveIndexDurably();
  [[nodiscard]] IndexFile ReadIndexFile(uint64_t end) const;
  // Releases `index_lock` once the file is open. If the index is removed after that, the rows go to
  // the unlinked file, so a removal need not wait for the write.
  absl::Status WriteIndexFile(size_t first_row, std::string_view bytes,
                              std::unique_lock<std::mutex> index_lock = {}) const;
  void DropUnfitRows(uint64_t end, const LogEnd* log_end, IndexFile* index) const;
  // Returns the place from which the frames must be noted.
  WalkStart BeginIndexWith(std::vector<IndexRow> rows, bool saved);
  [[nodiscard]] std::vector<IndexRow> LoadSealedRows(uint64_t end) const;
  [[nodiscard]] bool CompleteRows(uint64_t end, std::vector<IndexRow>* rows) const;
  absl::Status RewriteIndexFile(const std::vector<IndexRow>& rows) const;
  // Returns what `search` makes of the rows, wherever they are.
  template <class Search>
  auto WithRows(Search search) const {
    if (const std::lock_guard lock(mutex_); !sealed()) return search(rows_);
    return search(*Rows());
  }
  // The last of the leading rows of which `holds` is true.
  [[nodiscard]] std::optional<IndexRow> LastRowWhere(
      absl::FunctionRef<bool(const IndexRow&)> holds) const;
  [[nodiscard]] WalkStart StartAt(const std::optional<IndexRow>& row) const;
  absl::Status CheckHeaderOnce() const;
  [[nodiscard]] std::string HeaderBlock(FileKind kind) const;
  [[nodiscard]] WalkStart BeforePosition(uint64_t position) const;
  // The last of the first `count` rows, or the beginning of the file.
  [[nodiscard]] WalkStart LastOf(const std::vector<IndexRow>& rows, size_t count) const;
  // `prefix`: the frame's first EntryPrefixBytes.
  using PrefixVisitor =
      absl::FunctionRef<bool(const EntryHeader&, uint64_t position, std::string_view prefix)>;
  absl::Status WalkFrom(WalkStart start, uint64_t end, bool verify, PrefixVisitor visit) const;
  absl::Status WalkFromHint(WalkStart start, uint64_t end, bool verify, PrefixVisitor visit);
  // Decodes the header of the frame that should lie at `place`.
  [[nodiscard]] absl::StatusOr<EntryHeader> HeaderAt(WalkStart place, uint64_t end,
                                                     std::string_view bytes) const;
  // How far to read from the frame at `position`.
  [[nodiscard]] uint64_t EndOfRun(uint64_t position, uint64_t end, Index through,
                                  size_t max_bytes) const;
  // Reads up to `stop` at once, and returns the whole frames among those bytes, verified.
  absl::StatusOr<std::vector<Entry>> ReadRun(WalkStart first, uint64_t stop, uint64_t end,
                                             Index through);
  absl::Status Damaged(uint64_t position, std::string_view what) const;
  absl::StatusOr<uint64_t> LoadFrames(uint64_t end, const LogEnd* log_end, RecoveryTrace* trace);

  const SegmentContext context_;
  const GroupId group_;
  const SegmentRef ref_;  // its end position is not used
  const std::string path_;

  std::atomic<uint64_t> sealed_end_ = 0;  // 0: not sealed; changes under mutex_
  std::atomic<bool> removed_ = false;
  mutable std::atomic<bool> header_unchecked_ = false;
  mutable std::atomic<bool> foreign_ = false;

  std::mutex index_mutex_;      // held to open or remove the index file; before mutex_
  mutable std::mutex mutex_;    // guards all below
  uint64_t generation_ = 0;     // grows with what makes the index file void
  std::vector<IndexRow> rows_;  // empty while sealed
  mutable std::weak_ptr<const std::vector<IndexRow>> loaded_rows_;  // while sealed
  // An index file with this many valid rows need not be compared with the frames; 0: unknown.
  mutable size_t checked_rows_ = 0;
  size_t saved_rows_ = 0;
  WallTime max_append_time_;
  WallTime max_record_timestamp_{-1};
  std::shared_ptr<File> unsynced_;  // held from the first write to the sync
  uint64_t written_ = 0;            // where the last write ended
  uint64_t written_back_ = 0;       // up to here the disk has begun
};

}  // namespace varve::storage

#endif  // VARVE_STORAGE_SEGMENT_SEGMENT_H_
