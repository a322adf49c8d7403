#include "common/credentials/local_file.h"

#include <cerrno>
#include <cstdio>
#include <memory>
#include <system_error>

#include "common/base/strings.h"

namespace varve {

absl::StatusOr<std::string> ReadLocalFile(const std::string& path, size_t max_bytes) {
  const auto failure = [] { return absl::UnknownError(std::generic_category().message(errno)); };
  const auto close = [](FILE* open) { std::fclose(open); };
  const std::unique_ptr<FILE, decltype(close)> file(std::fopen(path.c_str(), "rbe"), close);
  if (file == nullptr) return failure();
  std::string bytes;
  char chunk[4096];
  while (const size_t got = std::fread(chunk, 1, sizeof chunk, file.get())) {
    bytes.append(chunk, got);
    if (bytes.size() <= max_bytes) continue;
    const size_t kib = max_bytes >> 10;
    return absl::ResourceExhaustedError(
        "it is larger than " + (kib % 1024 == 0 ? StrCat(kib >> 10, " MiB") : StrCat(kib, " KiB")));
  }
  if (std::ferror(file.get()) != 0) return failure();
  return bytes;
}

}  // namespace varve
