#include "server/process/processors.h"

#include <sched.h>

#include <algorithm>
#include <array>
#include <fstream>
#include <sstream>
#include <thread>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_split.h"

namespace varve::server {
namespace {

std::vector<std::string> FieldsOf(const std::string& text, char separator) {
  return absl::StrSplit(text, separator, absl::SkipEmpty());
}

bool ListsController(const std::string& controllers, const std::string& name) {
  return absl::StrContains("," + controllers + ",", "," + name + ",");
}

// Lines of /proc/self/cgroup are "id:controllers:path"; that of version 2 has no controllers.
std::optional<std::string> OwnCgroup(const std::string& cgroups, const std::string& controller,
                                     bool version2) {
  for (const std::string& line : FieldsOf(cgroups, '\n')) {
    const std::vector<std::string> fields = absl::StrSplit(line, absl::MaxSplits(':', 2));
    if (fields.size() == 3 &&
        (version2 ? fields[1].empty() : ListsController(fields[1], controller)))
      return fields[2];
  }
  return std::nullopt;
}

// Without a quota, version 2 says "max" and version 1 says -1.
std::optional<double> QuotaOf(const TextReader& read, const std::string& directory, bool version2) {
  std::istringstream numbers(version2 ? read(directory + "/cpu.max")
                                      : read(directory + "/cpu.cfs_quota_us") + " " +
                                            read(directory + "/cpu.cfs_period_us"));
  int64_t quota = 0, period = 0;
  if (!(numbers >> quota >> period) || quota <= 0 || period <= 0) return std::nullopt;
  return static_cast<double>(quota) / static_cast<double>(period);
}

// A container sees only its own cgroup, but version 1 also states its ancestors' limit there.
std::string InheritedMemoryLimit(const std::string& statistics) {
  for (const std::string& line : FieldsOf(statistics, '\n'))
    if (line.starts_with("hierarchical_memory_limit ")) return line.substr(line.find(' '));
  return "";
}

// Without a limit, version 2 says "max" and version 1 gives a number near 2^63. Above memory.high
// the kernel throttles the process.
std::optional<size_t> MemoryLimitOf(const TextReader& read, const std::string& directory,
                                    bool version2) {
  constexpr int64_t kUnlimited = int64_t{1} << 60;
  const auto number = [&](const std::string& text) {
    int64_t bytes = 0;
    std::istringstream(text) >> bytes;
    return bytes > 0 ? bytes : int64_t{kUnlimited};
  };
  const int64_t bytes =
      version2 ? std::min(number(read(directory + "/memory.max")),
                          number(read(directory + "/memory.high")))
               : std::min(number(read(directory + "/memory.limit_in_bytes")),
                          number(InheritedMemoryLimit(read(directory + "/memory.stat"))));
  if (bytes >= kUnlimited) return std::nullopt;
  return static_cast<size_t>(bytes);
}

// mountinfo writes blanks and backslashes in paths as octal escapes.
std::string Unescaped(const std::string& path) {
  std::string plain;
  return absl::CUnescape(path, &plain) ? plain : path;
}

std::string ReadText(const std::string& path) {
  std::ostringstream text;
  text << std::ifstream(path).rdbuf();
  return text.str();
}

template <class Limit>
std::optional<Limit> TightestCgroupLimit(const TextReader& read, const std::string& controller,
                                         std::optional<Limit> (*limit_of)(const TextReader&,
                                                                          const std::string&,
                                                                          bool)) {
  const std::string cgroups = read("/proc/self/cgroup");
  std::optional<Limit> least;
  // "id parent device root mount-point options [optional...] - type source super-options"
  for (const std::string& line : FieldsOf(read("/proc/self/mountinfo"), '\n')) {
    const std::vector<std::string> fields = FieldsOf(line, ' ');
    const auto dash = std::find(fields.begin(), fields.end(), "-");
    if (dash - fields.begin() < 6 || fields.end() - dash < 3) continue;
    const bool version2 = dash[1] == "cgroup2";
    if (!version2 && !(dash[1] == "cgroup" && ListsController(fields.back(), controller))) continue;
    const std::optional<std::string> own = OwnCgroup(cgroups, controller, version2);
    // A container may have only its own part of the hierarchy mounted.
    const std::string root = fields[3] == "/" ? "" : Unescaped(fields[3]);
    if (!own || !(*own + "/").starts_with(root + "/")) continue;
    for (std::string path = own->substr(root.size());; path.resize(path.rfind('/'))) {
      const auto quota = limit_of(read, Unescaped(fields[4]) + path, version2);
      if (quota && (!least || *quota < *least)) least = quota;
      if (path.empty()) break;
    }
  }
  return least;
}

}  // namespace

std::optional<double> CgroupProcessors(const TextReader& read) {
  return TightestCgroupLimit(read, "cpu", QuotaOf);
}

std::optional<size_t> CgroupMemory(const TextReader& read) {
  return TightestCgroupLimit(read, "memory", MemoryLimitOf);
}

std::optional<size_t> CgroupMemory() { return CgroupMemory(ReadText); }

double UsableProcessors() {
  std::array<cpu_set_t, 8> mask{};  // the kernel supports up to 8,192 processors
  size_t count = std::thread::hardware_concurrency();
  if (sched_getaffinity(0, sizeof(mask), mask.data()) == 0)
    count = static_cast<size_t>(CPU_COUNT_S(sizeof(mask), mask.data()));
  const auto whole = static_cast<double>(std::max<size_t>(count, 1));
  return std::min(whole, CgroupProcessors(ReadText).value_or(whole));
}

}  // namespace varve::server
