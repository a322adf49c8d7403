#include "client/cli/core/run_context.h"

#include <sched.h>
#include <stdlib.h>
#include <sys/utsname.h>
#include <unistd.h>

#include <chrono>
#include <fstream>
#include <memory>
#include <sstream>

#include "absl/strings/str_split.h"
#include "client/cli/core/position.h"
#include "client/cli/core/quantity.h"
#include "common/base/strings.h"

namespace varve::cli {
namespace {

std::string ReadText(const char* path) {
  std::ostringstream text;
  text << std::ifstream(path).rdbuf();
  return text.str();
}

// Whether `path` is the mount point or lies below it.
bool Holds(std::string_view mount_point, std::string_view path) {
  if (mount_point == "/") return true;
  return path.starts_with(mount_point) &&
         (path.size() == mount_point.size() || path[mount_point.size()] == '/');
}

int UsableCores() {
  cpu_set_t set;
  if (sched_getaffinity(0, sizeof set, &set) == 0) return CPU_COUNT(&set);
  return static_cast<int>(sysconf(_SC_NPROCESSORS_ONLN));
}

}  // namespace

std::string CpuModelIn(std::string_view cpuinfo) {
  for (const absl::string_view piece : absl::StrSplit(ToAbsl(cpuinfo), '\n')) {
    const std::string_view line = ToStd(piece);
    if (!line.starts_with("model name")) continue;
    const size_t colon = line.find(": ");
    if (colon != std::string_view::npos) return std::string(line.substr(colon + 2));
  }
  return "unknown";
}

std::string MountIn(std::string_view mounts, std::string_view path) {
  std::string found = "unknown";
  size_t longest = 0;
  for (const absl::string_view line : absl::StrSplit(ToAbsl(mounts), '\n')) {
    std::vector<std::string> words = absl::StrSplit(line, ' ');
    words.resize(3);
    const std::string &source = words[0], &point = words[1], &type = words[2];
    // A later mount on the same point hides the earlier one.
    if (point.empty() || !Holds(point, path) || point.size() < longest) continue;
    longest = point.size();
    found = StrCat(type, " on ", source);
  }
  return found;
}

RunContext ReadRunContext(const std::string& directory) {
  RunContext context;
  context.cpu_model = CpuModelIn(ReadText("/proc/cpuinfo"));
  context.cores = UsableCores();
  context.memory_bytes =
      static_cast<uint64_t>(sysconf(_SC_PHYS_PAGES)) * static_cast<uint64_t>(sysconf(_SC_PAGESIZE));
  utsname name{};
  uname(&name);
  context.kernel = std::string(name.sysname) + " " + name.release + " " + name.machine;
  context.started = FormatTime(UnixTimeMs());
  if (!directory.empty()) {
    const std::unique_ptr<char, decltype(&free)> real(realpath(directory.c_str(), nullptr), &free);
    context.directory = real ? real.get() : directory;
    context.filesystem = MountIn(ReadText("/proc/self/mounts"), context.directory);
  }
  return context;
}

}  // namespace varve::cli
