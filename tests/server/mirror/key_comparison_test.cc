#include "server/mirror/key_comparison.h"

#include <gmock/gmock.h>

namespace varve::server::mirror {
namespace {

using ::testing::HasSubstr;

TEST(KeyComparisonTest, TakesTooManyKeysInSeveralPasses) {
  for (uint64_t wrong = 0; wrong <= 20; ++wrong) {
    KeyComparison keys(/*max_keys=*/3);
    std::string found;
    while (!keys.done() && found.empty()) {
      for (uint64_t i = 0; i < 40; ++i) {
        const RecordDigest record{Offset(static_cast<int64_t>(i)), 0, i % 20 * (UINT64_MAX / 19),
                                  i >= 20};
        if (i != wrong + 20) keys.Add(&record, nullptr);
      }
      found = keys.EndPass();
    }
    EXPECT_EQ(found, wrong == 20
                         ? ""
                         : StrCat("the key at offset ", wrong, " has a value only in the copy"));
  }
}

}  // namespace
}  // namespace varve::server::mirror
