// ImageReader: reads one log of a restore point from the store, and verifies it.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_IMAGE_READER_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_IMAGE_READER_H_

#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "common/log/archive_list.h"
#include "common/log/derived_state.h"
#include "server/object_storage/archive/archive_objects.h"
#include "server/object_storage/backup/store_calls.h"

namespace varve::server {

// The newest value of each key of a compacted log.
using KeyedValues = std::map<std::string, std::string>;

// Applies the records of the entries. With `keeps`, it leaves the other keys out.
absl::Status ApplyKeyedEntries(const std::vector<Entry>& entries, KeyedValues* values,
                               const std::function<bool(std::string_view key)>& keeps = {});

// Verifies that the untrusted bytes are the image's state. `items` may be null.
absl::Status DecodeImageState(const stored::LogImage& image, std::string_view bytes,
                              StateItems* items);

// Confined to the store's executor. One call at a time, and none after an error. A missing or
// damaged object is DATA_LOSS that names it, and never a shorter log.
class ImageReader {
 public:
  // The image comes from a decoded manifest, and must outlive the reader.
  ImageReader(AsyncStore store, DirectoryId generation, const stored::LogImage& image)
      : store_(store), generation_(generation), image_(image) {}

  // Makes it pass over what is missing or damaged, and call `on_damage` instead of failing. The
  // extent is null for the state. Archived segments are not covered.
  using OnDamage = std::function<void(const stored::LogExtent* extent, const absl::Status& why)>;
  void SkipDamage(OnDamage on_damage) { on_damage_ = std::move(on_damage); }

  // The encoded derived state; empty if the image has none.
  AsyncOr<std::string> ReadState();
  // The next entries from the log start on; none at the end.
  AsyncOr<std::vector<Entry>> Next();
  // Passes the entries of each remaining extent to `take`, until that fails.
  using Take = std::function<absl::Status(const std::vector<Entry>&)>;
  AsyncStatus ReadEach(Take take);
  // The archived segments that the log names. Requires that the state and all entries were read.
  [[nodiscard]] std::optional<ArchiveList> archived() const;
  // Makes ReadAll leave out the entries that the state covers, which is enough for archived().
  void SkipToState();
  // Reads the state and the entries. If `values` is not null, the records are applied to it.
  AsyncStatus ReadAll(KeyedValues* values);

 private:
  absl::StatusOr<std::string> VerifyState(const absl::StatusOr<SharedBytes>& bytes);
  [[nodiscard]] bool Skips(const absl::Status& status) const;
  void ReadAhead();
  absl::StatusOr<std::vector<Entry>> Decode(const stored::LogExtent& extent,
                                            const SharedBytes& bytes);

  const AsyncStore store_;
  const DirectoryId generation_;
  const stored::LogImage& image_;
  int next_ = 0;  // extent to deliver
  uint64_t bytes_ahead_ = 0;
  std::optional<Offset> next_offset_;
  OnDamage on_damage_;
  bool behind_gap_ = false;
  Index state_index_;  // of the state that was read
  StateItems archive_state_;
  std::deque<AsyncOr<SharedBytes>> ahead_;  // the reads of the extents from `next_` on
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_IMAGE_READER_H_
