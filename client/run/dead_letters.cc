#include "client/run/dead_letters.h"

#include <re2/re2.h>

#include <algorithm>
#include <array>
#include <memory>
#include <string_view>
#include <utility>

#include "client/core/blocking.h"
#include "client/core/status_mapping.h"
#include "client/run/handler_failures.h"
#include "client_wire/topic.pb.h"
#include "common/base/text.h"

namespace varve::client {
namespace {

constexpr size_t kDeadLetterErrorBytes = 1'000;
constexpr std::chrono::seconds kTopicLookupTimeout{3};

Status ReadsOwnDeadLetters(const std::string& topic) {
  return Error(Reason::INVALID_CONFIG, "dead_letter_topic: the consumer subscribes to ",
               QuoteText(topic), ", so it would read its own dead letters");
}

bool Subscribes(const GroupSubscription::Topics& topics, const std::string& topic) {
  if (topics.names.contains(topic)) return true;
  // The group refuses a pattern that does not compile.
  return !topics.pattern.empty() && RE2::FullMatch(topic, RE2(topics.pattern, RE2::Quiet));
}

Status LookUpDeadLetterTopic(ClientCore& client, const std::string& topic) {
  const auto request = std::make_shared<wire::GetTopicRequest>();
  request->set_name(topic);
  return Await<Status>(client, kTopicLookupTimeout, [&](auto done) {
    client.Call(CallKind::kRead, "/varve.v1.TopicService/GetTopic", request,
                std::make_shared<wire::GetTopicReply>(), DeadlineAfter(kTopicLookupTimeout),
                [done](const Status& status, const std::string&) { done(status); });
  });
}

}  // namespace

Status CheckDeadLetterTopic(ConsumerCore& consumer, const std::string& topic) {
  if (topic.empty()) return {};
  if (Status status = CheckUtf8("dead_letter_topic", topic); !status.ok()) return status;
  if (Subscribes(consumer.subscription(), topic)) return ReadsOwnDeadLetters(topic);
  ClientCore& client = *consumer.reader().client();
  OutageReport outage(client, StrCat("the search for dead-letter topic ", QuoteText(topic)));
  while (!consumer.loop().stop_requested() && !StopRequested()) {
    const Status status = LookUpDeadLetterTopic(client, topic);
    if (status.ok() || StopRequested()) break;
    if (!status.retryable()) {
      StatusParts parts = status.parts();
      parts.message = "dead_letter_topic: " + parts.message;
      return Status(std::move(parts));
    }
    outage.Note(status);
    consumer.loop().Wait(client.Now() + kLoopCheckInterval);
  }
  return {};
}

Result<OwnedRecord> MakeDeadLetter(const ReadRecord& record, const Status& error,
                                   const std::string& topic) {
  if (record.topic == topic) return ReadsOwnDeadLetters(topic);
  const std::array<std::pair<std::string_view, std::string>, 5> origin{{
      {"varve-topic", std::string(record.topic)},
      {"varve-partition", std::to_string(record.partition)},
      {"varve-offset", std::to_string(record.offset)},
      {"varve-timestamp-ms", std::to_string(record.timestamp_ms)},
      {"varve-error", ToValidUtf8(error.ToString(), kDeadLetterErrorBytes)},
  }};
  OwnedRecord letter{.topic = topic,
                     .key = std::optional<std::string>(record.key),
                     .value = std::optional<std::string>(record.value)};
  for (const HeaderView& header : record.headers) {
    const auto is_same = [&](const auto& own) { return own.first == header.key; };
    if (std::ranges::none_of(origin, is_same)) letter.headers.Add(header.key, header.value);
  }
  for (const auto& [key, value] : origin) letter.headers.Add(key, value);
  return letter;
}

std::string DescribeDeadLetter(const ReadRecord& record, const Status& error,
                               const std::string& topic) {
  return StrCat(DescribeRecord(record), " has failed, and is now in topic ", QuoteText(topic), ": ",
                EscapeText(error.ToString(), kDeadLetterErrorBytes));
}

}  // namespace varve::client
