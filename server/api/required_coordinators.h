// RequiredCoordinators: the coordinators whose rows a forwarded listing must have.
#ifndef VARVE_SERVER_API_REQUIRED_COORDINATORS_H_
#define VARVE_SERVER_API_REQUIRED_COORDINATORS_H_

#include <bitset>
#include <cstddef>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "common/base/error.h"
#include "common/base/units.h"

namespace varve::server {

// It names partitions of an internal topic. They travel as one of the request's required features,
// such as "coordinators:0,3", so that a broker that cannot check them refuses the request.
class RequiredCoordinators {
 public:
  static std::string Feature(std::span<const size_t> partitions) {
    std::string feature(kPrefix);
    for (const size_t partition : partitions)
      feature += StrCat(feature.size() == kPrefix.size() ? "" : ",", partition);
    return feature;
  }
  // Removes the feature. A malformed one stays, and is then refused as unknown.
  static RequiredCoordinators Take(std::vector<std::string>* features) {
    RequiredCoordinators required;
    std::erase_if(*features, [&](const std::string& feature) { return required.Add(feature); });
    return required;
  }

  // Without the feature, a broker lists whatever it coordinates.
  [[nodiscard]] bool Skips(size_t partition) const { return partitions_.any() && !Has(partition); }
  // What it means for the listing that this broker does not coordinate the partition.
  [[nodiscard]] absl::Status CheckAbsent(size_t partition) const {
    if (!Has(partition)) return absl::OkStatus();
    return MakeError(Reason::LEADER_UNKNOWN, "the coordinator of partition ", partition,
                     " is moving");
  }
  // The same for all partitions beyond the `count` that this broker knows.
  [[nodiscard]] absl::Status CheckKnown(size_t count) const {
    for (size_t partition = count; partition < kMaxPartitions; ++partition)
      VARVE_RETURN_IF_ERROR(CheckAbsent(partition));
    return absl::OkStatus();
  }

 private:
  static constexpr std::string_view kPrefix = "coordinators:";
  static constexpr size_t kMaxPartitions = 256;

  [[nodiscard]] bool Has(size_t partition) const {
    return partition < kMaxPartitions && partitions_[partition];
  }
  bool Add(std::string_view list) {
    if (!list.starts_with(kPrefix)) return false;
    list.remove_prefix(kPrefix.size());
    while (true) {
      const size_t comma = list.find(',');
      const auto partition = units::ParseCount(list.substr(0, comma));
      if (!partition || *partition >= kMaxPartitions) return false;
      partitions_.set(*partition);
      if (comma == std::string_view::npos) return true;
      list.remove_prefix(comma + 1);
    }
  }

  std::bitset<kMaxPartitions> partitions_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_API_REQUIRED_COORDINATORS_H_
