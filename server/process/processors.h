// How many processors and how much memory this process can use.
#ifndef VARVE_SERVER_PROCESS_PROCESSORS_H_
#define VARVE_SERVER_PROCESS_PROCESSORS_H_

#include <cstddef>
#include <functional>
#include <optional>
#include <string>

namespace varve::server {

// The content of a file; empty if it cannot be read.
using TextReader = std::function<std::string(const std::string& path)>;

// The tightest CPU quota of the process's cgroup and its ancestors, version 1 or 2, in processors;
// nullopt if there is none.
std::optional<double> CgroupProcessors(const TextReader& read);

// The tightest memory limit of the same cgroups, in bytes; nullopt if there is none.
std::optional<size_t> CgroupMemory(const TextReader& read);
std::optional<size_t> CgroupMemory();

// The processors of the CPU affinity mask, or the cgroup quota if that is less. A quota may be a
// fraction, and is above 0.
double UsableProcessors();

}  // namespace varve::server

#endif  // VARVE_SERVER_PROCESS_PROCESSORS_H_
