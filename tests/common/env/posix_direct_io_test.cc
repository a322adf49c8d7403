#include "common/env/posix_direct_io.h"

#include <gtest/gtest.h>

#include <string>

#include "common/env/posix_descriptor.h"

namespace varve::posix {
namespace {

TEST(DirectIo, LeavesColdReadsToThePageCacheWhereMemoryIsSpare) {
  const std::string path = testing::TempDir() + "direct-io-" + std::to_string(getpid());
  const Descriptor file = OpenDescriptor(path, O_RDWR | O_CREAT | O_TRUNC);
  std::string bytes(DirectIo::kSmallestRead, '?');
  // The page cache holds nothing of a hole that nobody has read.
  ASSERT_EQ(ftruncate(file.get(), static_cast<off_t>(bytes.size())), 0);
  DirectIo direct(file, path);
  const bool supported = direct.Open().ok();

  DirectIo::CacheAllReads(true);
  const bool with_spare_memory = direct.ReadIfCold(0, bytes);
  DirectIo::CacheAllReads(false);
  const bool with_little_memory = direct.ReadIfCold(0, bytes);
  unlink(path.c_str());

  if (!supported) GTEST_SKIP() << "needs a temporary directory with O_DIRECT";
  EXPECT_FALSE(with_spare_memory);
  EXPECT_TRUE(with_little_memory);
}

}  // namespace
}  // namespace varve::posix
