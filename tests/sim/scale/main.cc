// varve-scale-sim: runs the scenarios of ScaleSimulation and prints one JSON object.
#include <sys/resource.h>

#include <charconv>
#include <cstdint>
#include <cstdio>
#include <map>
#include <string_view>

#include "tests/sim/scale/scale_simulation.h"

namespace varve::scalesim {
namespace {

constexpr char kUsage[] =
    "usage: varve-scale-sim [OPTION N]...\n"
    "  --brokers N     at the beginning, from 4 to 900; default 100. A tenth more join later.\n"
    "  --racks N       0, or from 3 to the number of brokers; default 5\n"
    "  --partitions N  from 1 to 100000, the default\n"
    "  --topic-size N  partitions of each topic, at most 10000; default 0: a mixture\n"
    "  --restart N     brokers in the rolling restart; default all\n"
    "  --load N        partitions get sizes and traffic; the busiest has at most N % of a "
    "broker's\n"
    "                  mean traffic, and 0 is no limit. By default they are empty and idle.\n";

void Print(const char* name, const ScenarioResult& result) {
  const auto real = [](uint64_t count) { return static_cast<double>(count); };
  std::printf(
      " \"%s\": {\"replica_moves\": %.0f, \"least_replica_moves\": %.0f, \"leader_moves\": %.0f, "
      "\"least_leader_moves\": %.0f, \"first_leader_seconds\": %.1f, "
      "\"first_move_seconds\": %.1f, \"simulated_seconds\": %.0f, \"cpu_seconds\": %.3f, "
      "\"longest_task_seconds\": %.5f, \"replica_spread\": %.0f, \"leader_spread\": %.0f, "
      "\"shared_racks\": %.0f, \"lost_replicas\": %.0f, \"moved_bytes\": %.0f, "
      "\"least_moved_bytes\": %.0f, "
      "\"fullest_disk\": %.1f, \"busiest_leader\": %.3f},\n",
      name, real(result.replica_moves), real(result.least_replica_moves), real(result.leader_moves),
      real(result.least_leader_moves), result.first_leader_seconds, result.first_move_seconds,
      result.simulated_seconds, result.cpu_seconds, result.longest_task_seconds,
      real(result.replica_spread), real(result.leader_spread), real(result.shared_racks),
      real(result.lost_replicas), result.moved_bytes, result.least_moved_bytes, result.fullest_disk,
      result.busiest_leader);
  std::fflush(stdout);
}

bool ReadOptions(int argc, char** argv, ScaleOptions* options, uint32_t* restart, uint32_t* load) {
  const std::map<std::string_view, uint32_t*> flags = {{"--brokers", &options->brokers},
                                                       {"--racks", &options->racks},
                                                       {"--partitions", &options->partitions},
                                                       {"--topic-size", &options->topic_size},
                                                       {"--restart", restart},
                                                       {"--load", load}};
  for (int i = 1; i < argc; i += 2) {
    const auto flag = flags.find(argv[i]);
    if (flag == flags.end() || i + 1 == argc) return false;
    const std::string_view text = argv[i + 1];
    const auto [end, error] = std::from_chars(text.begin(), text.end(), *flag->second);
    if (error != std::errc() || end != text.end()) return false;
  }
  return options->brokers >= 4 && options->brokers <= 900 && options->partitions >= 1 &&
         options->partitions <= 100'000 && options->topic_size <= 10'000 &&
         (options->racks == 0 || (options->racks >= 3 && options->racks <= options->brokers));
}

int Main(int argc, char** argv) {
  ScaleOptions options;
  uint32_t restart = UINT32_MAX, load = UINT32_MAX;
  if (!ReadOptions(argc, argv, &options, &restart, &load)) {
    std::fputs(kUsage, stderr);
    return 2;
  }
  ScaleSimulation simulation(options);
  std::puts("{");
  Print("create", simulation.Create());
  if (load != UINT32_MAX) Print("fill", simulation.Fill(load / 100.0));
  if (restart != 0) Print("restart", simulation.Restart(restart));
  Print("add", simulation.AddBrokers((options.brokers + 9) / 10));
  if (options.racks > 0) Print("lose_rack", simulation.LoseRack());
  if (load != UINT32_MAX) Print("steady", simulation.Steady(600 * kSecond));
  rusage usage{};
  getrusage(RUSAGE_SELF, &usage);
  std::printf(" \"heap_bytes\": %zu, \"peak_resident_kib\": %ld\n}\n", simulation.Finish(),
              usage.ru_maxrss);
  return 0;
}

}  // namespace
}  // namespace varve::scalesim

int main(int argc, char** argv) { return varve::scalesim::Main(argc, argv); }
