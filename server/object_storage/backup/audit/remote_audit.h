// RemoteAudit: looks for the remote segments that restore points need.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_AUDIT_REMOTE_AUDIT_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_AUDIT_REMOTE_AUDIT_H_

#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "common/log/derived_state.h"
#include "server/object_storage/archive/object_scan.h"
#include "server/object_storage/backup/audit/remote_needs.h"
#include "server/object_storage/backup/store_calls.h"

namespace varve::server {

// One pass, which reads the lists and pages that `needs` lacks, and then lists the store. It needs
// no broker, so it also covers the segments that a trim, retention or the deletion of a topic has
// dropped. Confined to `home`. Destroying it abandons the work.
class RemoteAudit {
 public:
  struct Options {
    std::vector<PointName> points;
    std::set<RoundId> damaged = {};  // a list is read from another point if possible
    size_t most_lists = SIZE_MAX;    // the newest ones are read first
    // If this object is missing too, the store is not mounted, and has lost nothing.
    std::string identity_key = {};
  };
  struct Outcome {
    size_t lists_read = 0;
    std::set<std::string> unreadable = {};  // keys
    absl::Status stopped = {};              // why it has not read more
  };

  // `needs` must outlive the audit, and may change meanwhile.
  RemoteAudit(ObjectStore& store, Executor& home, RemoteNeeds& needs, Options options);

  // `reply` may run within the call, and may destroy the audit.
  void Run(Reply<Outcome> reply);

 private:
  using Id = RemoteNeeds::Uploads::key_type;
  // What the listing shows of an upload.
  struct Listed {
    uint64_t object_bytes = 0;
    uint64_t part_bytes = 0;
    uint64_t parts = 0;  // a bit for each of the first 64
    std::string frozen;  // a key
  };

  void ReadNextList();
  void ReadState();
  void ReadExtent(int number);
  void OnList(const absl::Status& status);
  void OpenUploads();
  void OpenNextUpload();
  void NoteFailure(const absl::Status& status);
  void Scan();
  void Note(const ObjectInfo& object);
  void Confirm();
  [[nodiscard]] std::string FaultOf(const Id& id, const ArchiveRow& row) const;
  void Finish(const absl::Status& status);

  ObjectStore& store_;
  Executor& home_;
  RemoteNeeds& needs_;
  const Options options_;
  StoreCalls calls_;
  ObjectScan scan_;
  Reply<Outcome> reply_;
  Outcome outcome_;
  // The runs to be read, each from one of its points. The next one is last.
  std::vector<std::pair<PointName, std::shared_ptr<RemoteNeeds::Run>>> unread_;
  Manifest manifest_;  // the latest that was read
  const stored::LogImage* image_ = nullptr;
  StateItems state_;
  std::vector<Id> unopened_;
  std::set<Id> tried_;
  std::map<Id, Listed> listed_;
  Lifetime lifetime_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_AUDIT_REMOTE_AUDIT_H_
