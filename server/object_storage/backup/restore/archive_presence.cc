#include "server/object_storage/backup/restore/archive_presence.h"

#include <bit>
#include <charconv>
#include <utility>

#include "common/base/error.h"

namespace varve::server {

void ArchivePresence::Run(ObjectStore::Done done) {
  done_ = std::move(done);
  scan_.Run(
      {ArchivePrefix(site_.place)}, [this](const ObjectInfo& object) { Note(object); },
      [this](const absl::Status& status) {
        status.ok() ? WalkOn() : std::exchange(done_, nullptr)(status);
      });
}

void ArchivePresence::Note(const ObjectInfo& object) {
  const std::optional<ArchiveId> id = IdOfArchiveKey(site_.place, object.key);
  if (!id) return;
  Upload& upload = uploads_[*id];
  const std::string_view suffix = std::string_view(object.key).substr(object.key.rfind('.') + 1);
  uint32_t part = 0;
  std::from_chars(suffix.data(), suffix.data() + suffix.size(), part);
  if (object.key == PartKey(site_.place, *id, part)) {
    upload.part_bytes += object.size;
    if (part < 64) upload.parts_seen |= uint64_t{1} << part;
  } else if (suffix == "index") {
    upload.index_bytes = object.size;
  }
  if (object.frozen) upload.frozen = object.key;
}

void ArchivePresence::WalkOn() {
  walk_.Next([this](const absl::StatusOr<std::optional<ArchiveWalk::Step>>& step) {
    const std::optional<ArchiveWalk::Step> next = step.value_or(std::nullopt);
    if (!next) return std::exchange(done_, nullptr)(step.status());
    next->row.level == 0 ? Judge(next->row) : WalkOn();
  });
}

// The read of the suspect object tells whether the store or the restore point has gone instead.
void ArchivePresence::Judge(const ArchiveRow& row) {
  const Upload& upload = uploads_[row.id];
  std::string key = upload.frozen;
  if (upload.part_bytes < row.bytes)
    key = PartKey(site_.place, row.id, static_cast<uint32_t>(std::countr_one(upload.parts_seen)));
  if (upload.index_bytes < row.object_bytes) key = RowKey(site_.place, row);
  if (key.empty()) return WalkOn();
  site_.store->Get(key, {0, 1}, home_,
                   lifetime_.Guard([this, key, frozen = key == upload.frozen](
                                       const absl::StatusOr<ObjectPart>& object) {
                     if (frozen && object.ok()) return WalkOn();
                     const bool lost = object.ok() || absl::IsNotFound(object.status());
                     std::exchange(done_, nullptr)(
                         lost ? MakeError(Reason::DATA_LOSS, "object ", key,
                                          " is missing, or an object of its segment is cut off")
                              : object.status());
                   }));
}

}  // namespace varve::server
