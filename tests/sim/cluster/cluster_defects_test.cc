// Brokers that are wrong in one way each: the simulated cluster finds every one of them.
#include <gtest/gtest.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <optional>
#include <string>
#include <vector>

#include "tests/sim/cluster/defects.h"
#include "tests/sim/cluster/runner.h"

namespace varve::clustersim {
namespace {

constexpr uint64_t kMostSeeds = 500;
// A run that does not end has found the defect. This counts CPU time, which no busy neighbour uses
// up.
constexpr itimerval kMostCpuTime{.it_value = {.tv_sec = 60}};

// What a run notices, empty when nothing; without a defect, of right brokers. In a process of its
// own, for a wrong broker may well abort, or never end.
std::string Noticed(const ClusterDefect* defect, const ClusterOptions& options) {
  int ends[2];
  const bool piped = pipe(ends) == 0;
  const pid_t child = piped ? fork() : -1;
  if (child < 0) {
    ADD_FAILURE() << "no process could be made for a run: " << std::strerror(errno);
    return "";
  }
  if (child == 0) {
    close(ends[0]);
    // Its last words are part of the catch, not of this test's output.
    if (std::freopen("/dev/null", "w", stderr) == nullptr) _exit(2);
    setitimer(ITIMER_PROF, &kMostCpuTime, nullptr);
    std::optional<PlantedDefect> planted;
    if (defect != nullptr) planted.emplace(*defect);
    const RunResult result = RunCluster(options);
    if (result.violations.empty()) _exit(0);
    const std::string& why = result.violations.front();
    _exit(write(ends[1], why.data(), why.size()) > 0 ? 1 : 2);
  }
  close(ends[1]);
  char text[300];
  const ssize_t got = read(ends[0], text, sizeof(text));
  close(ends[0]);
  int status = 0;
  waitpid(child, &status, 0);
  if (WIFSIGNALED(status))
    return WTERMSIG(status) == SIGPROF ? "the run does not end" : "a check of the broker aborts";
  EXPECT_LE(WEXITSTATUS(status), 1)
      << "the process of seed " << options.seed << " could not report";
  return std::string(text, got > 0 ? static_cast<size_t>(got) : 0);
}

class ClusterDefects : public ::testing::TestWithParam<ClusterDefect> {};

TEST_P(ClusterDefects, IsCaught) {
  const auto options = GetParam().options;
  uint64_t seed = GetParam().seed;
  std::string noticed = Noticed(&GetParam(), options(seed));
  for (uint64_t next = 1; noticed.empty() && next <= kMostSeeds; ++next)
    noticed = Noticed(&GetParam(), options(seed = next));
  ASSERT_FALSE(noticed.empty()) << "by none of " << kMostSeeds << " seeds";
  EXPECT_EQ(Noticed(nullptr, options(seed)), "") << "without any defect, at seed " << seed;
  std::printf("| `%s` | %llu | %s |\n", std::string(GetParam().name).c_str(),
              static_cast<unsigned long long>(seed), noticed.c_str());
}

// Every change of the broker's timing sends most defects on a new search for a seed, which takes
// minutes in all. The default run plants one easy defect each of the log, of transactions, of
// groups, of the index and of each kind of conditional append.
std::vector<ClusterDefect> DefectsToPlant() {
  const auto all = varve::clustersim::ClusterDefects();
  if (std::getenv("VARVE_SLOW") != nullptr) return {all.begin(), all.end()};
  return {*DefectNamed("acknowledged-when-accepted"), *DefectNamed("aborted-shown"),
          *DefectNamed("commit-unchecked"),           *DefectNamed("retry-conflicts"),
          *DefectNamed("eviction-unnoticed"),         *DefectNamed("ids-not-claimed")};
}

INSTANTIATE_TEST_SUITE_P(All, ClusterDefects, ::testing::ValuesIn(DefectsToPlant()),
                         [](const auto& row) {
                           std::string out;
                           bool upper = true;
                           for (const char c : row.param.name) {
                             if (c != '-') out.push_back(static_cast<char>(upper ? c & ~32 : c));
                             upper = c == '-';
                           }
                           return out;
                         });

}  // namespace
}  // namespace varve::clustersim
