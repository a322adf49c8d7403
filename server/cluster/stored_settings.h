// StoredSettings: the cluster's settings as the metadata holds them, and the rules by which they
// change. A pure value.
#ifndef VARVE_SERVER_CLUSTER_STORED_SETTINGS_H_
#define VARVE_SERVER_CLUSTER_STORED_SETTINGS_H_

#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "common/base/types.h"
#include "server/cluster/cluster_setting_table.h"

namespace varve::server {

// A broker's *file* stands for its configuration file, environment and flags.
//
// The files of the first brokers seed the values, and the safest one wins. Later a value follows
// the files only where all brokers give the same one, no operator has set it, and replacing the
// stored value runs no risk.
class StoredSettings {
 public:
  struct Entry {
    std::string value;
    bool by_operator = false;
    bool operator==(const Entry&) const = default;
  };

  StoredSettings() = default;
  // The first reports of `founders` will seed the values. In an upgraded cluster, a founder that
  // lacks a setting has been acting on the default, which therefore counts as its value.
  StoredSettings(std::set<NodeId> founders, bool upgraded);
  // DATA_LOSS. The encoding is a varve.state.v1.ClusterSettingsValue.
  static absl::StatusOr<StoredSettings> Decode(std::string_view bytes);
  [[nodiscard]] std::string Encode() const;

  // Takes a broker's report. Names outside the table are kept, and have no effect.
  void NoteFile(NodeId node, SettingTexts file);
  // Forgets the files of other brokers, and takes the values on which the members' files agree.
  void FollowFiles(const std::set<NodeId>& members);
  // An operator's changes. After Unset, the default or the files decide again.
  void Set(const ClusterSettingRow& row, std::string value);
  void Unset(const ClusterSettingRow& row);
  // A change that the cluster makes by itself. The files may replace the value later.
  void Assume(const ClusterSettingRow& row, std::string value);
  // For a restored cluster. Its brokers have other files, which the values may follow again.
  void ForgetBrokers();

  // Returns null if the default applies.
  [[nodiscard]] const Entry* Find(const ClusterSettingRow& row) const;
  [[nodiscard]] std::string ValueOf(const ClusterSettingRow& row) const;
  // The value that acts on a broker with that file.
  [[nodiscard]] std::string ValueOn(NodeId node, const SettingTexts& file,
                                    const ClusterSettingRow& row) const;
  // The files' values that differ from the cluster's.
  [[nodiscard]] std::map<NodeId, std::string> DifferingFiles(const ClusterSettingRow& row) const;
  [[nodiscard]] const std::map<NodeId, SettingTexts>& files() const { return files_; }
  // The founders that have not reported yet.
  [[nodiscard]] const std::set<NodeId>& awaited() const { return awaited_; }
  // Whether the cluster existed below feature level 13.
  [[nodiscard]] bool upgraded() const { return upgraded_; }
  bool operator==(const StoredSettings&) const = default;

 private:
  // The entry that results from a founder's first report; none for the default.
  [[nodiscard]] std::optional<Entry> Seeded(const ClusterSettingRow& row,
                                            const SettingTexts& file) const;
  // The value that every reported file gives.
  [[nodiscard]] std::optional<std::string> AgreedValue(const ClusterSettingRow& row) const;

  std::map<std::string, Entry, std::less<>> entries_;
  std::map<NodeId, SettingTexts> files_;
  std::set<NodeId> awaited_;
  bool upgraded_ = false;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CLUSTER_STORED_SETTINGS_H_
