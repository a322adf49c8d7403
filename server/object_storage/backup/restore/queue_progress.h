// How far the restore of a queue has got. The cluster's store keeps this until the restore has
// ended, so that a repeated request continues where a failed one has stopped.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_QUEUE_PROGRESS_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_QUEUE_PROGRESS_H_

#include <cstdint>
#include <optional>
#include <sstream>
#include <string>

#include "common/base/strings.h"

namespace varve::server {

struct QueueRestoreProgress {
  int64_t point_ms = 0;
  uint64_t stored = 0;     // The queue has taken so many of the point's messages.
  uint64_t sent = 0;       // So many more may have reached it.
  uint64_t published = 0;  // the queue's counter before those
  std::string request;     // what was asked for

  [[nodiscard]] std::string Encode() const {
    return StrCat(point_ms, " ", stored, " ", sent, " ", published, "\n", request);
  }
  static std::optional<QueueRestoreProgress> Decode(const std::string& text) {
    QueueRestoreProgress out;
    std::istringstream in(text);
    if (!(in >> out.point_ms >> out.stored >> out.sent >> out.published) || in.get() != '\n')
      return std::nullopt;
    out.request = text.substr(text.find('\n') + 1);
    return out;
  }
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_QUEUE_PROGRESS_H_
