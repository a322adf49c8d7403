#include "common/env/posix_extents.h"

#include <linux/falloc.h>
#include <linux/fiemap.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <sys/ioctl.h>
#include <sys/statfs.h>

#include <cstdlib>
#include <memory>
#include <span>

namespace varve::posix {

bool FreesOnlyWholeExtents(const std::string& path) {
  struct statfs system {};
  return statfs(path.c_str(), &system) == 0 && system.f_type == BTRFS_SUPER_MAGIC;
}

void DisableCopyOnWrite(const Descriptor& file) {
  struct statfs system {};
  int flags = 0;
  if (fstatfs(file.get(), &system) < 0 || system.f_type != BTRFS_SUPER_MAGIC ||
      ioctl(file.get(), FS_IOC_GETFLAGS, &flags) < 0)
    return;
  // btrfs refuses the flag while the file has a compression flag from its directory.
  flags &= ~(FS_COMPR_FL | FS_NOCOMP_FL);
  ioctl(file.get(), FS_IOC_SETFLAGS, &flags);
  flags |= FS_NOCOW_FL;
  ioctl(file.get(), FS_IOC_SETFLAGS, &flags);
}

void Unshare(const Descriptor& file, uint64_t size) {
  if (SharedOrCompressedBytes(file) == 0) return;
  Retrying(
      [&] { return fallocate(file.get(), FALLOC_FL_UNSHARE_RANGE, 0, static_cast<off_t>(size)); });
}

uint64_t SharedOrCompressedBytes(const Descriptor& file) {
  constexpr uint32_t kExtentsPerCall = 256;
  const std::unique_ptr<fiemap, decltype(&std::free)> map(
      static_cast<fiemap*>(
          std::calloc(1, sizeof(fiemap) + kExtentsPerCall * sizeof(fiemap_extent))),
      &std::free);
  if (map == nullptr) return 0;
  map->fm_extent_count = kExtentsPerCall;
  uint64_t bytes = 0;
  do {
    map->fm_length = FIEMAP_MAX_OFFSET - map->fm_start;
    if (ioctl(file.get(), FS_IOC_FIEMAP, map.get()) < 0) break;
    const fiemap_extent* extents = map->fm_extents;
    for (const fiemap_extent& extent : std::span(extents, map->fm_mapped_extents)) {
      // Encrypted extents count as encoded too, but have their full size.
      const bool compressed =
          (extent.fe_flags & (FIEMAP_EXTENT_ENCODED | FIEMAP_EXTENT_DATA_ENCRYPTED)) ==
          FIEMAP_EXTENT_ENCODED;
      if (compressed || (extent.fe_flags & FIEMAP_EXTENT_SHARED) != 0) bytes += extent.fe_length;
      map->fm_start = extent.fe_logical + extent.fe_length;
    }
  } while (map->fm_mapped_extents == kExtentsPerCall);
  return bytes;
}

}  // namespace varve::posix
