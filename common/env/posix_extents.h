// Keeps the blocks of a file its own, on file systems that share, compress or copy them.
#ifndef VARVE_COMMON_ENV_POSIX_EXTENTS_H_
#define VARVE_COMMON_ENV_POSIX_EXTENTS_H_

#include <cstdint>
#include <string>

#include "common/env/posix_descriptor.h"

namespace varve::posix {

// Whether `path` is on a file system that frees an extent only as a whole, as btrfs does.
bool FreesOnlyWholeExtents(const std::string& path);
// Makes btrfs overwrite the file in place, without compression. The file must be empty. Does
// nothing on other file systems.
void DisableCopyOnWrite(const Descriptor& file);
// Copies the blocks that the file shares with a clone, if the file system can and has the space.
void Unshare(const Descriptor& file, uint64_t size);
// Returns 0 if the file system does not tell.
uint64_t SharedOrCompressedBytes(const Descriptor& file);

}  // namespace varve::posix

#endif  // VARVE_COMMON_ENV_POSIX_EXTENTS_H_
