// ArchiveReader: reads and searches archived segments.
#ifndef VARVE_SERVER_OBJECT_STORAGE_ARCHIVE_ARCHIVE_READER_H_
#define VARVE_SERVER_OBJECT_STORAGE_ARCHIVE_ARCHIVE_READER_H_

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "server/object_storage/archive/download_cache.h"
#include "server/partition/log/archive.h"

namespace varve::server {

// Confined to the archive's executor. The methods are those of Archive, but a reply may run within
// the call.
class ArchiveReader {
 public:
  explicit ArchiveReader(const ArchiveParts& parts) : parts_(parts), cache_(parts) {}

  void Read(const ArchivedRange& range, size_t max_bytes, Reply<ArchivedEntries> reply);
  void Prefetch(const ArchivedRange& range);
  void Find(ArchivedRange range, ArchiveQuery query, Reply<std::optional<OffsetMatch>> reply);
  void ReadPage(GroupId group, const ArchiveRow& page, Reply<std::vector<ArchiveRow>> reply);
  // Forgets the readers that have not come back. Call it regularly.
  void ExpireStreams();

 private:
  class Search;
  // Picks the row to descend into, or null.
  using Choose = std::function<const ArchiveRow*(const std::vector<ArchiveRow>&)>;
  struct Located {
    ArchiveRow row;         // without a segment: the last page that was searched in vain
    DownloadedRef segment;  // its index; null if no row was chosen
  };
  // A reader that goes through a log, as its last read left it.
  struct Stream {
    Offset from;
    size_t bytes = 0;  // read so far
    MonoTime at;
    std::string key;  // the download that it read from
    uint64_t position = 0;
  };

  [[nodiscard]] ArchivePlace PlaceOf(GroupId group) const;
  // `within`: the page that has the rows.
  void Descend(GroupId group, const ArchiveRow& within, const std::vector<ArchiveRow>& rows,
               Choose choose, bool speculative, Reply<Located> reply);
  // Finds the segment that holds `range.from`. DATA_LOSS if there is none.
  void Locate(const ArchivedRange& range, bool speculative, Reply<Located> reply);
  // The blocks from `first` on that share its part: at most `most_bytes`, but at least that one.
  [[nodiscard]] Download BlocksOf(GroupId group, const Located& located, size_t first,
                                  size_t most_bytes) const;
  // `part`: the key of the download.
  absl::StatusOr<std::vector<Entry>> Decode(const std::string& part, const Downloaded& download,
                                            const ArchiveBlock& block, const ArchivedRange& range,
                                            size_t max_bytes);
  void ReadSegment(const ArchivedRange& range, const Located& located, size_t max_bytes,
                   Reply<ArchivedEntries> reply);
  Stream TakeStream(const ArchivedRange& range);
  // How far to read ahead of a reader that has got `bytes` so far.
  [[nodiscard]] size_t WindowAfter(size_t bytes) const;
  void ReadAhead(ArchivedRange range, size_t window, size_t left, int segments);

  void SearchOn(const std::shared_ptr<Search>& search);
  void SearchSegment(const std::shared_ptr<Search>& search, const Located& located);

  const ArchiveParts& parts_;
  DownloadCache cache_;
  std::map<std::pair<GroupId, Offset>, Stream> streams_;  // by the offset that they reached
  Lifetime lifetime_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_ARCHIVE_ARCHIVE_READER_H_
