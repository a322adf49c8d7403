// The format of a password file, which the broker and the command line share.
#ifndef VARVE_COMMON_CREDENTIALS_PASSWORD_FILE_H_
#define VARVE_COMMON_CREDENTIALS_PASSWORD_FILE_H_

#include <cstddef>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"

namespace varve {

inline constexpr size_t kMaxPasswordFileBytes = size_t{64} << 10;

struct PasswordFile {
  std::string password;  // the first line with its spaces, without a byte order mark
  bool has_more_text = false;
};

// Fails with CONFIG_FILE_INVALID, whose text continues a sentence about the password: "is empty".
absl::StatusOr<PasswordFile> ParsePasswordFile(std::string_view bytes);

}  // namespace varve

#endif  // VARVE_COMMON_CREDENTIALS_PASSWORD_FILE_H_
