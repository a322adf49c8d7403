// Reads a text file through the injected file system.
#ifndef VARVE_COMMON_ENV_READ_TEXT_FILE_H_
#define VARVE_COMMON_ENV_READ_TEXT_FILE_H_

#include <cstddef>
#include <string>
#include <utility>

#include "common/base/text_file.h"
#include "common/env/file_system.h"

namespace varve {

// Fails as ReadWholeFile and DecodeText do. Every error names the file.
inline absl::StatusOr<std::string> ReadTextFile(FileSystem& files, const std::string& path,
                                                size_t limit) {
  VARVE_ASSIGN_OR_RETURN(std::string bytes, ReadWholeFile(files, path, limit));
  return DecodeText(std::move(bytes), path + ":");
}

}  // namespace varve

#endif  // VARVE_COMMON_ENV_READ_TEXT_FILE_H_
