#include "server/cluster/stored_settings.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "varve/state/v1/metadata.pb.h"

namespace varve::server {

StoredSettings::StoredSettings(std::set<NodeId> founders, bool upgraded)
    : awaited_(std::move(founders)), upgraded_(upgraded) {}

absl::StatusOr<StoredSettings> StoredSettings::Decode(std::string_view bytes) {
  varve::state::v1::ClusterSettingsValue value;
  if (!value.ParseFromArray(bytes.data(), static_cast<int>(bytes.size())))
    return MakeError(Reason::DATA_LOSS, "the cluster's settings do not parse");
  StoredSettings out;
  for (const auto& entry : value.settings())
    out.entries_[entry.name()] = {entry.value(), entry.by_operator()};
  for (const auto& file : value.files()) {
    SettingTexts& texts = out.files_[NodeId(file.node())];
    for (const auto& setting : file.settings()) texts[setting.name()] = setting.value();
  }
  for (const uint32_t node : value.awaited_nodes()) out.awaited_.emplace(node);
  out.upgraded_ = value.upgraded();
  return out;
}

std::string StoredSettings::Encode() const {
  varve::state::v1::ClusterSettingsValue value;
  for (const auto& [name, entry] : entries_) {
    auto* out = value.add_settings();
    out->set_name(name);
    out->set_value(entry.value);
    out->set_by_operator(entry.by_operator);
  }
  for (const auto& [node, texts] : files_) {
    auto* file = value.add_files();
    file->set_node(node.value());
    for (const auto& [name, text] : texts) {
      auto* out = file->add_settings();
      out->set_name(name);
      out->set_value(text);
    }
  }
  for (const NodeId node : awaited_) value.add_awaited_nodes(node.value());
  value.set_upgraded(upgraded_);
  return value.SerializeAsString();
}

std::optional<StoredSettings::Entry> StoredSettings::Seeded(const ClusterSettingRow& row,
                                                            const SettingTexts& file) const {
  const Entry* entry = Find(row);
  const auto given = file.find(row.name);
  const bool lacks = given == file.end();
  if (entry != nullptr && (entry->by_operator || (lacks && !upgraded_))) return *entry;
  if (entry == nullptr && lacks) return std::nullopt;
  if (entry == nullptr && (!upgraded_ || files_.empty())) return Entry{given->second};
  const std::string safest =
      SaferValue(row, ValueOf(row), lacks ? DefaultTextOf(row) : given->second);
  if ((lacks || entry == nullptr) && IsSameValue(row, safest, DefaultTextOf(row)))
    return std::nullopt;
  return Entry{safest};
}

void StoredSettings::NoteFile(NodeId node, SettingTexts file) {
  if (awaited_.erase(node) > 0) {
    for (const ClusterSettingRow& row : ClusterSettingRows()) {
      const std::optional<Entry> seeded = Seeded(row, file);
      Unset(row);
      if (seeded) entries_.emplace(row.name, *seeded);
    }
  }
  files_[node] = std::move(file);
}

std::optional<std::string> StoredSettings::AgreedValue(const ClusterSettingRow& row) const {
  std::optional<std::string> agreed;
  for (const auto& [node, file] : files_) {
    const auto given = file.find(row.name);
    if (given == file.end() || (agreed && !IsSameValue(row, *agreed, given->second)))
      return std::nullopt;
    agreed = given->second;
  }
  return agreed;
}

void StoredSettings::FollowFiles(const std::set<NodeId>& members) {
  std::erase_if(files_, [&](const auto& file) { return !members.contains(file.first); });
  // The founders of a new cluster may still join, whereas those of an upgraded one have left.
  if (upgraded_) std::erase_if(awaited_, [&](NodeId node) { return !members.contains(node); });
  if (files_.size() < members.size()) return;
  for (const ClusterSettingRow& row : ClusterSettingRows()) {
    const Entry* entry = Find(row);
    const auto gives = [&row](const auto& file) { return file.second.contains(row.name); };
    // Whoever removes an exception from all files relies on its end.
    if (entry != nullptr && !entry->by_operator && row.guards_logins &&
        IsRiskyChange(row, DefaultTextOf(row), entry->value) && std::ranges::none_of(files_, gives))
      Unset(row);
    const std::optional<std::string> agreed = AgreedValue(row);
    if (!agreed) continue;
    if (entry == nullptr || !(entry->by_operator || IsSameValue(row, entry->value, *agreed) ||
                              IsRiskyChange(row, entry->value, *agreed)))
      entries_[std::string(row.name)] = {*agreed};
  }
}

void StoredSettings::Set(const ClusterSettingRow& row, std::string value) {
  entries_[std::string(row.name)] = {std::move(value), true};
}

void StoredSettings::Assume(const ClusterSettingRow& row, std::string value) {
  entries_[std::string(row.name)] = {std::move(value)};
}

void StoredSettings::Unset(const ClusterSettingRow& row) { entries_.erase(std::string(row.name)); }

void StoredSettings::ForgetBrokers() {
  files_.clear();
  awaited_.clear();
  for (auto& [name, entry] : entries_) entry.by_operator = false;
}

const StoredSettings::Entry* StoredSettings::Find(const ClusterSettingRow& row) const {
  const auto at = entries_.find(row.name);
  return at == entries_.end() ? nullptr : &at->second;
}

std::string StoredSettings::ValueOf(const ClusterSettingRow& row) const {
  const Entry* entry = Find(row);
  return entry != nullptr ? entry->value : std::string(DefaultTextOf(row));
}

std::string StoredSettings::ValueOn(NodeId node, const SettingTexts& file,
                                    const ClusterSettingRow& row) const {
  std::string value = ValueOf(row);
  // A founder acts on what its report will store, so that it deletes nothing meanwhile.
  if (awaited_.contains(node))
    value = Seeded(row, file).value_or(Entry{std::string(DefaultTextOf(row))}).value;
  const auto given = file.find(row.name);
  return row.guards_logins && given != file.end() ? SaferValue(row, value, given->second) : value;
}

std::map<NodeId, std::string> StoredSettings::DifferingFiles(const ClusterSettingRow& row) const {
  std::map<NodeId, std::string> out;
  const std::string value = ValueOf(row);
  for (const auto& [node, file] : files_) {
    const auto given = file.find(row.name);
    if (given != file.end() && !IsSameValue(row, value, given->second))
      out.emplace(node, given->second);
  }
  return out;
}

}  // namespace varve::server
