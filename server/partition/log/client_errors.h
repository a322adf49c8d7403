// Keeps the operator's details out of the errors that clients get.
#ifndef VARVE_SERVER_PARTITION_LOG_CLIENT_ERRORS_H_
#define VARVE_SERVER_PARTITION_LOG_CLIENT_ERRORS_H_

#include <algorithm>
#include <string>
#include <string_view>

#include "absl/strings/ascii.h"
#include "common/base/error.h"

namespace varve::server {

// Leaves only the last name of each path in the data directory `root`, whatever words surround it.
// It is applied where the error leaves its partition, because from there its text also reaches
// reports and other brokers, which do not know the directory.
inline absl::Status WithoutDirectories(const absl::Status& status, std::string_view root) {
  constexpr std::string_view kInPath = "abcdefghijklmnopqrstuvwxyz0123456789._-/";
  // check-allow(error-text): it looks for the directory, not for words
  std::string text = FactOf(status, Fact::kPublicText).value_or(std::string(MessageOf(status)));
  for (size_t at = text.find(root); at != std::string::npos; at = text.find(root, at + 1)) {
    if (at > 0 && absl::ascii_isalnum(static_cast<unsigned char>(text[at - 1]))) continue;
    const size_t end = std::min(text.find_first_not_of(kInPath, at + root.size()), text.size());
    const size_t slash = std::string_view(text).substr(at, end - at).rfind('/');
    if (slash != std::string_view::npos) text.erase(at, slash + 1);
  }
  return WithMessage(status, text);
}

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_LOG_CLIENT_ERRORS_H_
