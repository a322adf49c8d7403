#include <gtest/gtest.h>

#include <map>

#include "server/process/descriptor_budget.h"
#include "server/process/processors.h"

namespace varve::server {
namespace {

TEST(DescriptorPlanning, EveryUseHasAShareAndTheSharesFitTheLimit) {
  for (uint64_t limit = kMinOpenFiles; limit < (uint64_t{1} << 32); limit += limit / 16) {
    const DescriptorPlan plan = PlanDescriptors(limit, 1'000'000, 1'000'000);
    EXPECT_LE(uint64_t{48} + plan.open_segments + plan.unsynced_segments + plan.deleted_files +
                  plan.clients + 2 * uint64_t{plan.peers} + plan.http,
              limit);
    for (const uint32_t share :
         {plan.open_segments, plan.unsynced_segments, plan.clients, plan.peers, plan.http})
      EXPECT_GE(share, 4U) << limit;
  }
}

TEST(DescriptorPlanning, SettingsHoldWhereTheyFit) {
  EXPECT_EQ(PlanDescriptors(1 << 20, 512, 50'000).open_segments, 512U);
  EXPECT_EQ(PlanDescriptors(1 << 20, 512, 50'000).clients, 50'000U);
  EXPECT_EQ(PlanDescriptors(1024, 512, 50'000).clients, 352U);
}

TEST(DescriptorPlanning, TheSegmentsOfALargeDeletedTopicCanAllWait) {
  EXPECT_EQ(PlanDescriptors(1024, 512, 50'000).deleted_files, 32U);
  EXPECT_GT(PlanDescriptors(65'536, 512, 50'000).deleted_files, 2000U);
}

TEST(DescriptorPlanning, AnObjectStoreTakesTwelve) {
  const DescriptorPlan plan = PlanDescriptors(1024, 1'000'000, 1'000'000, 1, true);
  EXPECT_EQ(plan.open_segments + plan.unsynced_segments + plan.deleted_files + plan.clients +
                2 * plan.peers + plan.http,
            1024U - 256 - 12);
}

std::optional<double> QuotaIn(const std::string& mounts, const std::string& cgroups,
                              std::map<std::string, std::string> files) {
  files["/proc/self/mountinfo"] = "20 1 8:1 / / rw - ext4 /dev/sda1 rw\n" + mounts;
  files["/proc/self/cgroup"] = cgroups;
  return CgroupProcessors([&](const std::string& path) { return files[path]; });
}

TEST(CgroupMemoryLimit, IsTheTightestOfAllAncestorsInBothVersions) {
  std::map<std::string, std::string> files = {
      {"/proc/self/mountinfo",
       "30 20 0:26 / /v2 rw - cgroup2 cgroup2 rw\n"
       "31 20 0:27 / /v1 rw - cgroup cgroup rw,memory\n"},
      {"/proc/self/cgroup", "4:memory:/job\n0::/pod/c\n"},
      {"/v2/pod/c/memory.max", "max\n"},
      {"/v1/job/memory.limit_in_bytes", "9223372036854771712\n"}};
  const TextReader read = [&](const std::string& path) { return files[path]; };
  EXPECT_EQ(CgroupMemory(read), std::nullopt);
  files["/v2/pod/memory.max"] = "3000\n";
  EXPECT_EQ(CgroupMemory(read), 3000U);
  files["/v2/pod/c/memory.high"] = "2000\n";
  EXPECT_EQ(CgroupMemory(read), 2000U);
  files["/v1/job/memory.limit_in_bytes"] = "1000\n";
  EXPECT_EQ(CgroupMemory(read), 1000U);
  files["/v1/job/memory.stat"] =
      "rss 1\nhierarchical_memory_limit 500\nhierarchical_memsw_limit 9\n";
  EXPECT_EQ(CgroupMemory(read), 500U);
}

TEST(CgroupQuota, Version2TakesTheTightestAncestorAndKeepsAFraction) {
  const std::string mounts = "30 20 0:26 / /cg rw shared:4 - cgroup2 cgroup2 rw\n";
  EXPECT_EQ(
      QuotaIn(mounts, "0::/pod/c\n",
              {{"/cg/pod/c/cpu.max", "800000 100000\n"}, {"/cg/pod/cpu.max", "250000 100000\n"}}),
      2.5);
  EXPECT_EQ(QuotaIn(mounts, "0::/\n", {{"/cg/cpu.max", "25000 100000\n"}}), 0.25);
  EXPECT_EQ(QuotaIn(mounts, "0::/\n", {{"/cg/cpu.max", "max 100000\n"}}), std::nullopt);
}

TEST(CgroupQuota, Version1IsFoundBelowTheRootOfItsMount) {
  const std::string mounts =
      "31 20 0:27 /docker/a /set rw - cgroup cgroup rw,cpuset\n"
      "32 20 0:28 /docker/a /c\\040g rw - cgroup cgroup rw,cpu,cpuacct\n";
  const std::string cgroups = "5:cpuset:/other\n4:cpu,cpuacct:/docker/a\n0::/\n";
  std::map<std::string, std::string> files = {{"/c g/cpu.cfs_quota_us", "200000\n"},
                                              {"/c g/cpu.cfs_period_us", "100000\n"}};
  EXPECT_EQ(QuotaIn(mounts, cgroups, files), 2.0);
  EXPECT_EQ(QuotaIn(mounts, "4:cpu,cpuacct:/docker/ab\n", files), std::nullopt);
  files["/c g/cpu.cfs_quota_us"] = "-1\n";
  EXPECT_EQ(QuotaIn(mounts, cgroups, files), std::nullopt);
  EXPECT_EQ(QuotaIn("", "", {}), std::nullopt);
}

}  // namespace
}  // namespace varve::server
