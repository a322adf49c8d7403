// main() of the GoogleTest programs. `--only_file=PATH` runs the cases that one source file
// defines, so that a program of many files can have one ctest entry per file.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdio>
#include <cstdlib>
#include <string>
#include <string_view>

namespace {

// Returns a value for --gtest_filter, which is empty if the file defines no case.
std::string FilterForFile(std::string_view file) {
  const testing::UnitTest& all = *testing::UnitTest::GetInstance();
  std::string filter;
  for (int s = 0; s < all.total_test_suite_count(); ++s) {
    const testing::TestSuite& suite = *all.GetTestSuite(s);
    for (int t = 0; t < suite.total_test_count(); ++t) {
      const testing::TestInfo& test = *suite.GetTestInfo(t);
      if (!std::string_view(test.file()).ends_with(file)) continue;
      filter.append(filter.empty() ? "" : ":").append(suite.name()).append(".").append(test.name());
    }
  }
  return filter;
}

}  // namespace

int main(int argc, char** argv) {
  // No test may ask the machine's instance metadata service for a role.
  setenv("AWS_EC2_METADATA_DISABLED", "true", 1);  // NOLINT(concurrency-mt-unsafe): one thread
  testing::InitGoogleMock(&argc, argv);
  constexpr std::string_view kOnlyFile = "--only_file=";
  for (int i = 1; i < argc; ++i) {
    const std::string_view argument = argv[i];
    if (!argument.starts_with(kOnlyFile)) continue;
    const std::string filter = FilterForFile(argument.substr(kOnlyFile.size()));
    if (filter.empty()) {
      std::fprintf(stderr, "%s: this program has no test case from that file\n", argv[i]);
      return 1;
    }
    GTEST_FLAG_SET(filter, filter);
  }
  return RUN_ALL_TESTS();
}
