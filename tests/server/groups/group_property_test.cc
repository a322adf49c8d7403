// Groups under random members, topics, silence and coordinators: invariants after each step, then
// peace, in which everything has to settle.
#include <gtest/gtest.h>

#include <cstdlib>

#include "tests/server/groups/group_world.h"

namespace varve::server {
namespace {

TEST(GroupPropertyTest, InvariantsHoldAndGroupsSettle) {
  const char* given = std::getenv("VARVE_SEED");
  const uint64_t first = given == nullptr ? 1 : std::strtoull(given, nullptr, 10);
  for (uint64_t seed = first; seed < first + 200; ++seed) {
    SCOPED_TRACE("VARVE_SEED=" + std::to_string(seed));
    GroupWorld(seed).Run();
    if (testing::Test::HasFailure()) return;
  }
}

}  // namespace
}  // namespace varve::server
