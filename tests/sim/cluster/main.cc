// varve-sim: one simulated run of a cluster, or many seeds one after another.
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "tests/sim/cluster/defects.h"
#include "tests/sim/cluster/runner.h"

namespace varve::clustersim {
namespace {

constexpr const char* kUsage =
    "usage: varve-sim --seed N [--report COUNT] [--hash] "
    "[--transactions | --conditional | --keys | --index | --group | --classic-group | "
    "--share-group | "
    "--queues | "
    "--damage | --lasting "
    "| --rebalance | --operator | --speed] "
    "[--defect NAME]\n"
    "  --report COUNT  run COUNT seeds from N on and print what they reached\n"
    "  --hash          print the hash of the run and no more\n"
    "  --transactions  some clients work with transactions, and much of what they send comes "
    "twice\n"
    "  --group         a consumer group reads what is written\n"
    "  --classic-group the same with Kafka's classic group protocol\n"
    "  --share-group   the same with a share group\n"
    "  --conditional   writers compete with conditional appends\n"
    "  --keys          the same with conditions on keys\n"
    "  --index         clients read by key and repeat ids\n"
    "  --queues        clients publish to queues and consume from them\n"
    "  --damage        one broker's files are damaged, too\n"
    "  --rebalance     the controller moves replicas by itself, also off dead brokers\n"
    "  --operator      an operator changes a cluster of one to seven brokers, with mishaps\n"
    "  --lasting       slow disks or a cut link stay, and all clients must make progress\n"
    "  --speed         a run without faults, three brokers and eight partitions\n"
    "  --defect NAME   of brokers that are wrong in this way; `--defect list` names the ways\n";

const std::map<std::string_view, ClusterOptions (*)(uint64_t)> kKinds = {
    {"--speed", SpeedOptions},
    {"--transactions", TransactionOptions},
    {"--lasting", LastingOptions},
    {"--damage", DamageOptions},
    {"--rebalance", RebalanceOptions},
    {"--operator", OperatorOptions},
    {"--queues", QueueOptions},
    {"--group", GroupOptions},
    {"--classic-group", ClassicGroupOptions},
    {"--share-group", ShareGroupOptions},
    {"--conditional", ConditionalOptions},
    {"--keys", KeyConditionOptions},
    {"--index", KeyIndexOptions},
};

void Tell(uint64_t seed, const RunResult& result) {
  for (const std::string& violation : result.violations)
    std::printf("seed %llu: %s\n", static_cast<unsigned long long>(seed), violation.c_str());
  std::fflush(stdout);
}

int ListDefects(std::string_view name) {
  if (name != "list")
    std::fprintf(stderr, "no defect is called \"%s\"; there are:\n", std::string(name).c_str());
  for (const ClusterDefect& defect : ClusterDefects())
    std::printf("%s\n", std::string(defect.name).c_str());
  return name == "list" ? 0 : 2;
}

int Main(int argc, char** argv) {
  const ClusterDefect* defect = nullptr;
  uint64_t seed = 0, report = 1;
  bool hash = false;
  ClusterOptions (*options)(uint64_t) = DrawOptions;
  for (int i = 1; i < argc; ++i) {
    const std::string_view flag = argv[i];
    if (flag == "--hash") {
      hash = true;
    } else if (kKinds.contains(flag)) {
      options = kKinds.at(flag);
    } else if (flag == "--defect" && i + 1 < argc) {
      defect = DefectNamed(argv[++i]);
      if (defect == nullptr) return ListDefects(argv[i]);
    } else if (flag == "--seed" && i + 1 < argc) {
      seed = std::strtoull(argv[++i], nullptr, 10);
    } else if (flag == "--report" && i + 1 < argc) {
      report = std::strtoull(argv[++i], nullptr, 10);
    } else {
      std::fputs(kUsage, stderr);
      return 2;
    }
  }
  std::optional<PlantedDefect> planted;
  if (defect != nullptr) planted.emplace(*defect);
  RunResult total;
  uint64_t failed = 0;
  const auto began = std::chrono::steady_clock::now();
  for (uint64_t i = 0; i < report; ++i) {
    const RunResult result = RunCluster(options(seed + i));
    failed += result.violations.empty() ? 0 : 1;
    total.Add(result);
    if (hash) std::printf("%016llx\n", static_cast<unsigned long long>(result.hash));
    if (!hash) Tell(seed + i, result);
  }
  const double real =
      std::chrono::duration<double>(std::chrono::steady_clock::now() - began).count();
  if (!hash)
    std::printf(
        "%llu seeds, %llu with violations: %s\n%.1f real seconds, %.0f simulated per real\n",
        static_cast<unsigned long long>(report), static_cast<unsigned long long>(failed),
        total.Summary().c_str(), real, static_cast<double>(total.simulated) / 1e9 / real);
  return failed == 0 ? 0 : 1;
}

}  // namespace
}  // namespace varve::clustersim

int main(int argc, char** argv) { return varve::clustersim::Main(argc, argv); }
