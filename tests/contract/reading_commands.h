// The driver's commands for reads to the end and for ledgers.
#ifndef TESTS_CONTRACT_READING_COMMANDS_H_
#define TESTS_CONTRACT_READING_COMMANDS_H_

#include <varve/varve.h>

#include <chrono>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "tests/contract/channel.h"

namespace varve::contract {

// The state of its ledger is the set of the keys that have a value.
class ReadingCommands {
 public:
  static bool Has(const std::string& name) {
    return name == "read_to_end" || name.starts_with("ledger");
  }

  Result<Json> Execute(const Client& client, const Json& command) {
    const std::string name = command["do"];
    if (name == "read_to_end") return ReadToEnd(client, command);
    if (name == "ledger") return OpenLedger(client, command, {});
    if (name == "ledger_from_snapshot") {
      const Result<LedgerSnapshot<Keys>> snapshot = ledger_->Snapshot();
      if (!snapshot.ok()) return snapshot.status();
      return OpenLedger(client, command, *snapshot);
    }
    Json keys;
    if (Status status = ledger_->Read([&](const Keys& state) { keys = state; }); !status.ok())
      return status;
    return keys;
  }

 private:
  using Keys = std::set<std::string>;
  static constexpr std::chrono::seconds kPatience{60};

  static Result<Json> ReadToEnd(const Client& client, const Json& command) {
    ReaderOptions options;
    if (command["uncommitted"]) options.isolation = ReadIsolation::kUncommitted;
    Reader reader = *Reader::Create(client, options);
    const std::string topic = command["topic"];
    Status status = reader.AssignTopic(topic, StartPosition::Start(), kPatience);
    if (!status.ok()) return status;
    const std::chrono::seconds timeout(command.value("timeout", 0));
    status = timeout.count() > 0 ? reader.StopAtEnd(timeout) : reader.StopAtEnd();
    if (!status.ok()) return status;
    Json values = Json::array();
    while (!reader.AtStop()) {
      const Result<Records> records = reader.Poll(kPatience);
      if (!records.ok()) return records.status();
      for (const ReadRecord& record : *records) values.push_back(std::string(*record.value));
    }
    return values;
  }

  Result<Json> OpenLedger(const Client& client, const Json& command, LedgerSnapshot<Keys> start) {
    const auto apply = [](Keys& keys, const ReadRecord& record) {
      const std::string key(*record.key);
      record.value ? (void)keys.insert(key) : (void)keys.erase(key);
      return Status();
    };
    Result<PartitionLedger<Keys>> ledger = PartitionLedger<Keys>::Create(
        client, {command["topic"], 0}, apply, std::move(start),
        {.timeout = std::chrono::seconds(command.value("timeout", 60))});
    if (!ledger.ok()) return ledger.status();
    ledger_.emplace(*std::move(ledger));
    return Json();
  }

  std::optional<PartitionLedger<Keys>> ledger_;
};

}  // namespace varve::contract

#endif  // TESTS_CONTRACT_READING_COMMANDS_H_
