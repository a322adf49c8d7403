// The settings that act on a queue: its own arguments, and then those of its policy.
#ifndef VARVE_CLIENT_CLI_QUEUES_EFFECTIVE_SETTINGS_H_
#define VARVE_CLIENT_CLI_QUEUES_EFFECTIVE_SETTINGS_H_

#include <algorithm>
#include <string>
#include <variant>

#include "varve/queue.h"

namespace varve::cli {

inline const QueueField* FieldNamed(const QueueTable& table, const std::string& name) {
  const auto found = std::ranges::find(table, name, &QueueField::name);
  return found == table.end() ? nullptr : &*found;
}

inline const QueueField* SettingOf(const QueueDescription& queue, const std::string& key) {
  const QueueField* const argument = FieldNamed(queue.arguments, "x-" + key);
  return argument != nullptr ? argument : FieldNamed(queue.effective_policy, key);
}

inline const std::string* TextSettingOf(const QueueDescription& queue, const std::string& key) {
  const QueueField* const field = SettingOf(queue, key);
  return field == nullptr ? nullptr : std::get_if<std::string>(&field->value);
}

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_QUEUES_EFFECTIVE_SETTINGS_H_
