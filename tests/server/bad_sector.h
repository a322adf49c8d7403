// Makes a place of a simulated broker's segments unreadable.
#ifndef VARVE_TESTS_SERVER_BAD_SECTOR_H_
#define VARVE_TESTS_SERVER_BAD_SECTOR_H_

#include <gtest/gtest.h>

#include <string>

#include "tests/support/server/sim_cluster.h"

namespace varve::server {

// Reads fail `distance` bytes behind the text, until the file is replaced or the faults are
// cleared.
inline void BreakSectorAt(SimNode& node, const std::string& text, uint64_t distance = 0) {
  DiskImage image;
  TakeImage(node.disk(), "data/groups", &image);
  for (const auto& [path, bytes] : image.files) {
    const size_t at = bytes.find(text);
    if (at == bytes.npos || !path.ends_with(".log")) continue;
    return node.disk().AddFault(
        {.kind = SimFault::Kind::kReadError, .path_prefix = path, .bad_byte = at + distance});
  }
  ADD_FAILURE() << "no segment has " << text;
}

}  // namespace varve::server

#endif  // VARVE_TESTS_SERVER_BAD_SECTOR_H_
