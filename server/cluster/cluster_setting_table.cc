#include "server/cluster/cluster_setting_table.h"

#include <algorithm>
#include <array>
#include <utility>

#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "common/base/check.h"
#include "common/base/error.h"
#include "common/env/clock.h"
#include "server/config/settings.h"

namespace varve::server {
namespace {

constexpr std::array<ClusterSettingRow, kClusterSettingCount> MakeClusterSettingRows() {
  using enum ClusterSetting;
  using enum ClusterSettingRow::Safer;
  return {{
      {kArchiveCollectionInterval, "archive.collection_interval", kHigher},
      {kBackupInterval, "backup.interval", kLowerOrNever},
      {kBackupRetention, "backup.retention", kHigher, "deletes the older restore points"},
      {kBackupVerifyPeriod, "backup.verify_period", kLowerOrNever},
      {.id = kShareGroupMaxSize,
       .name = "group.share.max.size",
       .safer = kHigher,
       .kafka_name = "group.share.max.size"},
      {.id = kAutoCreatePartitions,
       .name = "kafka.auto_create_partitions",
       .safer = kHigher,
       .kafka_name = "num.partitions"},
      {.id = kAutoCreateTopics,
       .name = "kafka.auto_create_topics",
       .safer = kLower,
       .kafka_name = "auto.create.topics.enable"},
      {.id = kMaxTransactionTimeout,
       .name = "kafka.max_transaction_timeout",
       .safer = kHigher,
       .kafka_name = "transaction.max.timeout.ms",
       .kafka_unit = kMillisecond},
      {.id = kOffsetsRetention,
       .name = "kafka.offsets_retention",
       .safer = kHigher,
       .risk = "deletes the Kafka groups that have been idle for longer and whose records are gone",
       .kafka_name = "offsets.retention.minutes",
       .kafka_unit = 60 * kSecond},
      {kRaiseTwoReplicas, "kafka.raise_two_replicas", kHigher},
      {kMaxClockStep, "max_clock_step", kLower,
       "counts longer steps of the clock and downtimes as age, also past ones, and deletes the "
       "data that is then overdue"},
      {.id = kProducerIdExpiration,
       .name = "producers.id_expiration",
       .safer = kHigher,
       .risk = "forgets the producers that have been idle for longer, whose retries may then be "
               "stored twice",
       .kafka_name = "producer.id.expiration.ms",
       .kafka_unit = kMillisecond},
      {kRebalanceAuto, "rebalance.auto", kLower},
      {kRebalanceDeadAfter, "rebalance.dead_after", kHigherOrNever},
      {kRebalanceMovesPerBroker, "rebalance.moves_per_broker", kLower},
      {kRestoreSources, "restore.sources", kFewerItems},
      {kAllowPlaintextPasswords, "security.allow_plaintext_passwords", kLower,
       "lets anyone who can read the network learn passwords", true},
      {kAuthentication, "security.authentication", kHigher, "admits clients that do not log in",
       true},
      {.id = kTransactionalIdExpiration,
       .name = "transactions.id_expiration",
       .safer = kHigher,
       .risk = "forgets the transactional ids that have been idle for longer",
       .kafka_name = "transactional.id.expiration.ms",
       .kafka_unit = kMillisecond},
  }};
}
constexpr auto kClusterSettingRows = MakeClusterSettingRows();
static_assert(std::ranges::is_sorted(kClusterSettingRows, {}, &ClusterSettingRow::id));

const Setting& BrokerSettingOf(const ClusterSettingRow& row) {
  const Setting* setting = FindSetting(row.name);
  VARVE_CHECK(setting != nullptr, "no broker setting is named ", row.name);
  return *setting;
}

// The higher of two ranks is the safer one.
int64_t SafetyRank(const ClusterSettingRow& row, std::string_view text) {
  using enum ClusterSettingRow::Safer;
  int64_t number = NumberIn(row, text);
  if (number == 0 && (row.safer == kHigherOrNever || row.safer == kLowerOrNever))
    number = INT64_MAX;
  return row.safer == kHigher || row.safer == kHigherOrNever ? number : -number;
}

}  // namespace

std::span<const ClusterSettingRow> ClusterSettingRows() { return kClusterSettingRows; }

const ClusterSettingRow& RowOf(ClusterSetting setting) {
  return kClusterSettingRows[static_cast<size_t>(setting)];
}

const ClusterSettingRow* FindClusterSetting(std::string_view name) {
  const auto at = std::ranges::find(kClusterSettingRows, name, &ClusterSettingRow::name);
  return at == kClusterSettingRows.end() ? nullptr : &*at;
}

const ClusterSettingRow* FindClusterSettingOfKafka(std::string_view kafka_name) {
  const auto at =
      std::ranges::find(kClusterSettingRows, kafka_name, &ClusterSettingRow::kafka_name);
  return kafka_name.empty() || at == kClusterSettingRows.end() ? nullptr : &*at;
}

std::string_view DefaultTextOf(const ClusterSettingRow& row) {
  return BrokerSettingOf(row).initial;
}

absl::StatusOr<std::string> CheckClusterSetting(const ClusterSettingRow& row,
                                                std::string_view text) {
  absl::StatusOr<SettingValue> value = ParseSetting(BrokerSettingOf(row), text);
  if (!value.ok()) return MakeErrorText(Reason::INVALID_CONFIG, MessageOf(value.status()));
  // A URL with a login or a query would put a secret into the metadata and the logs.
  const auto names_store = [](const std::string& url) {
    return url.starts_with("file:///") ||
           (url.starts_with("s3://") && url.size() > 5 && url.find_first_of("@?") == url.npos);
  };
  if (row.id == ClusterSetting::kRestoreSources && !std::ranges::all_of(ItemsIn(text), names_store))
    return MakeError(Reason::INVALID_CONFIG, row.name,
                     " takes URLs such as s3://BUCKET/PREFIX and file:///DIRECTORY");
  return std::move(value->text);
}

int64_t NumberIn(const ClusterSettingRow& row, std::string_view text) {
  Setting setting = BrokerSettingOf(row);
  setting.min = setting.max = 0;
  absl::StatusOr<SettingValue> value = ParseSetting(setting, text);
  if (!value.ok()) value = ParseSetting(setting, setting.initial);
  if (setting.type != SettingType::kChoice) return value->number;
  const std::vector<std::string> choices = absl::StrSplit(ToAbsl(setting.choices), '|');
  return std::ranges::find(choices, value->text) - choices.begin();
}

std::vector<std::string> ItemsIn(std::string_view list) {
  return absl::StrSplit(ToAbsl(list), absl::ByAnyChar(", "), absl::SkipEmpty());
}

bool IsSameValue(const ClusterSettingRow& row, std::string_view a, std::string_view b) {
  if (row.safer != ClusterSettingRow::Safer::kFewerItems)
    return NumberIn(row, a) == NumberIn(row, b);
  return std::ranges::is_permutation(ItemsIn(a), ItemsIn(b));
}

std::string SaferValue(const ClusterSettingRow& row, std::string_view a, std::string_view b) {
  if (row.safer != ClusterSettingRow::Safer::kFewerItems)
    return std::string(SafetyRank(row, b) > SafetyRank(row, a) ? b : a);
  std::vector<std::string> common = ItemsIn(a);
  std::erase_if(common, [others = ItemsIn(b)](const std::string& item) {
    return std::ranges::count(others, item) == 0;
  });
  return absl::StrJoin(common, ",");
}

bool IsRiskyChange(const ClusterSettingRow& row, std::string_view from, std::string_view to) {
  return !row.risk.empty() && SafetyRank(row, to) < SafetyRank(row, from);
}

}  // namespace varve::server
