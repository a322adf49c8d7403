// Finds the scenarios in the folders of tests/raft/scenarios.
#ifndef VARVE_TESTS_RAFT_SCRIPT_SCENARIO_FILES_H_
#define VARVE_TESTS_RAFT_SCRIPT_SCENARIO_FILES_H_

#include <filesystem>
#include <map>
#include <stdexcept>
#include <string>
#include <vector>

namespace varve::raft {

// Maps the name of each scenario to its script. A name must be unique across the folders.
inline std::map<std::string, std::filesystem::path> ScenarioFiles() {
  std::map<std::string, std::filesystem::path> files;
  for (const auto& file : std::filesystem::recursive_directory_iterator(VARVE_RAFT_SCENARIOS)) {
    if (file.path().extension() != ".raft") continue;
    if (!files.emplace(file.path().stem(), file.path()).second) {
      throw std::runtime_error("two scenarios are named " + file.path().stem().string());
    }
  }
  return files;
}

inline std::vector<std::string> ScenarioNames() {
  std::vector<std::string> names;
  for (const auto& [name, path] : ScenarioFiles()) names.push_back(name);
  return names;
}

}  // namespace varve::raft

#endif  // VARVE_TESTS_RAFT_SCRIPT_SCENARIO_FILES_H_
