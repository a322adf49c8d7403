// Keeps the operator's details out of the errors that clients get.
#ifndef VARVE_SERVER_PARTITION_LOG_CLIENT_ERRORS_H_
#define VARVE_SERVER_PARTITION_LOG_CLIENT_ERRORS_H_

#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/strings/cord.h"
#include "common/base/strings.h"

namespace varve::server {

// The same reason and details with another text.
inline absl::Status WithMessage(const absl::Status& status, std::string_view text) {
  absl::Status out(status.code(), ToAbsl(text));
  status.ForEachPayload(
      [&](absl::string_view url, const absl::Cord& payload) { out.SetPayload(url, payload); });
  return out;
}

// Errors of the disk quote their files. This leaves the name of each file without its directory.
// The state store's errors end with RocksDB's own text, which does not quote its paths.
inline absl::Status WithoutDirectories(const absl::Status& status) {
  std::string text(ToStd(status.message()));
  if (const size_t store = text.find("state store ");
      store != std::string::npos && text.find('/', store) != std::string::npos)
    text.replace(store, std::string::npos, "the state store has failed; see 'varve doctor'");
  for (size_t open = text.find('"'); open != std::string::npos;) {
    size_t close = text.find('"', open + 1);
    if (close == std::string::npos) break;
    if (const size_t slash = text.rfind('/', close); slash != std::string::npos && slash > open) {
      text.erase(open + 1, slash - open);
      close -= slash - open;
    }
    open = text.find('"', close + 1);
  }
  return WithMessage(status, text);
}

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_LOG_CLIENT_ERRORS_H_
