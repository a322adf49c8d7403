// The driver's commands for an indexed topic.
#ifndef TESTS_CONTRACT_KEY_COMMANDS_H_
#define TESTS_CONTRACT_KEY_COMMANDS_H_

#include <varve/varve.h>

#include <optional>
#include <string>
#include <vector>

#include "tests/contract/channel.h"

namespace varve::contract {

inline Json ShortValueOf(const std::optional<ReadRecord>& record) {
  if (!record || !record->value) return nullptr;
  return std::string(std::string_view(*record->value).substr(0, 40));
}

inline Result<Json> SendEachOnce(const IndexedTopic& topic, const Json& command) {
  std::vector<IdentifiedRecord> records;
  for (const Json& each : command["records"])
    records.push_back({each[0], each[1].get<std::string>(), each[2].get<std::string>()});
  Json places = Json::array();
  for (const Result<StoredOnce>& stored : topic.SendEachOnce(records)) {
    if (!stored.ok()) return stored.status();
    places.push_back(Json::array({stored->partition, stored->offset, stored->duplicate}));
  }
  return places;
}

inline Result<Json> ExecuteKeyCommand(const Client& client, const Json& command) {
  const IndexedTopic topic(client, command["topic"]);
  const std::string name = command["do"];
  if (name == "key_send_once") return SendEachOnce(topic, command);
  Json values = Json::array();
  if (name == "key_history") {
    const auto records = topic.History(command["key"].get<std::string>(), command["limit"]);
    if (!records.ok()) return records.status();
    for (const ReadRecord& record : *records) values.push_back(ShortValueOf(record));
    return values;
  }
  const auto records = topic.LatestOfEach(command["keys"]);
  if (!records.ok()) return records.status();
  for (const std::optional<ReadRecord>& record : *records) values.push_back(ShortValueOf(record));
  return values;
}

}  // namespace varve::contract

#endif  // TESTS_CONTRACT_KEY_COMMANDS_H_
