// What the restore of a cluster is told, and the parts of the broker that it uses.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_RESTORE_OPTIONS_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_RESTORE_OPTIONS_H_

#include <functional>
#include <optional>
#include <set>
#include <string>

#include "common/env/file_system.h"
#include "server/api/access.h"
#include "server/object_storage/backup/point_finder.h"
#include "server/object_storage/backup/restore/lost_records.h"

namespace varve::server {

class ClockWatch;
class Formation;

struct RestoreProgress {
  const Manifest& point;
  uint64_t bytes = 0;
  uint64_t total_bytes = 0;  // of this broker's share
};

struct RestoreOptions {
  ObjectStore* store = nullptr;      // null: no restore is asked for
  ObjectStore* own_store = nullptr;  // of the new cluster; it gets the archived segments
  PointChoice choice;
  std::set<std::string> without_topics;
  size_t brokers = 1;  // that the new cluster will have
  // Or kRandomOffsetGap. Without it, only a directory that needs no restore is accepted.
  std::optional<int64_t> offset_gap = 0;
  bool check_space = true;
  Nanos store_patience = 300 * kSecond;  // for which a call is repeated after a passing fault
  std::function<void(const RestoreProgress&)> progress;  // at the start, and after each piece
  LossReport accept_loss;         // empty: a missing or damaged object ends the restore
  LossReport report_placeholder;  // without accept_loss, gets the batches lost before the point
  bool regrant = false;           // gives back the access that later points have revoked
  std::string admin_password;     // of security.admin_password_file; may be empty
  // What this broker's configuration gives to clients without a login; empty if it does not say.
  std::optional<AnonymousRights> anonymous_rights = AnonymousRights::kAll;
  std::function<void(const std::string& decision)> report_access = [](const std::string&) {};
  std::function<void(const std::string& what)> report_wait = [](const std::string&) {};
  std::function<void(const std::string& what, const absl::Status& why)> warn =
      [](const std::string&, const absl::Status&) {};
};

struct RestoreParts {
  FileSystem& files;
  std::string path;
  storage::DataDirectory& directory;
  ClockWatch& clock_watch;
  const Clock& clock;
  Executor& home;
  Formation* formation = nullptr;  // null unless this start has looked for a cluster
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_RESTORE_OPTIONS_H_
