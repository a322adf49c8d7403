#include "client/run/dead_letters.h"

#include <re2/re2.h>

#include <algorithm>
#include <memory>
#include <string_view>
#include <utility>
#include <vector>

#include "client/core/blocking.h"
#include "client/core/status_mapping.h"
#include "client/letters/letter_format.h"
#include "client/run/handler_failures.h"
#include "client_wire/topic.pb.h"
#include "common/base/redrive_topic.h"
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

bool EnablesCompaction(const wire::TopicSetting& setting) {
  return setting.name() == "cleanup.policy" && setting.value().find("compact") != std::string::npos;
}

Status LookUpDeadLetterTopic(ClientCore& client, const std::string& topic) {
  const auto request = std::make_shared<wire::GetTopicRequest>();
  const auto reply = std::make_shared<wire::GetTopicReply>();
  request->set_name(topic);
  Status status = Await<Status>(client, kTopicLookupTimeout, [&](auto done) {
    client.Call(CallKind::kRead, "/varve.v1.TopicService/GetTopic", request, reply,
                DeadlineAfter(kTopicLookupTimeout),
                [done](const Status& status, const std::string&) { done(status); });
  });
  if (!status.ok() || std::ranges::none_of(reply->topic().settings(), EnablesCompaction))
    return status;
  return WithAdvice(Error(Reason::INVALID_CONFIG, QuoteText(topic),
                          " is compacted, so it would keep only the last letter of each key"),
                    StrCat("Name another topic, or run: varve topic alter ", topic,
                           " --set cleanup.policy=delete"));
}

using OwnHeaders = std::vector<std::pair<std::string_view, std::string>>;

// A record that already has an origin keeps it.
OwnHeaders PlaceHeaders(const ReadRecord& record) {
  const RecordPlace place{record.topic, record.partition, record.offset, record.timestamp_ms};
  const auto is_present = [&](std::string_view name) {
    return LastHeader(record, name).has_value();
  };
  if (std::ranges::all_of(kOriginHeaders, is_present)) return {{kSourceHeader, place.ToString()}};
  return {{kOriginHeaders[0], std::string(place.topic)},
          {kOriginHeaders[1], std::to_string(place.partition)},
          {kOriginHeaders[2], std::to_string(place.offset)},
          {kOriginHeaders[3], std::to_string(place.timestamp_ms)}};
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
      if (HasReason(status, Reason::PERMISSION_DENIED))
        parts.advice = "Dead letters need the right write on that topic, which includes describe.";
      return Status(std::move(parts));
    }
    outage.Note(status);
    consumer.loop().Wait(client.Now() + kLoopCheckInterval);
  }
  return {};
}

ReadRecord OriginalRecord(const ReadRecord& record) {
  if (record.headers.empty()) return record;
  const std::optional<RedriveName> name = ParseRedriveName(record.topic);
  const HeaderView& last = record.headers.back();
  if (!name || last.key != kSourceHeader) return record;
  const std::optional<RecordPlace> place = RecordPlace::Parse(last.value.value_or(""));
  if (!place) return record;
  ReadRecord original = record;
  original.topic = name->topic;
  original.partition = place->partition;
  original.offset = place->offset;
  original.timestamp_ms = place->timestamp_ms;
  original.headers = record.headers.first(record.headers.size() - 1);
  return original;
}

Result<OwnedRecord> MakeDeadLetter(const ReadRecord& read, const Status& error,
                                   const std::string& topic, const std::string& group) {
  const ReadRecord record = OriginalRecord(read);
  if (record.topic == topic) return ReadsOwnDeadLetters(topic);
  OwnHeaders added = PlaceHeaders(record);
  added.emplace_back(kErrorHeader, ToValidUtf8(error.ToString(), kDeadLetterErrorBytes));
  added.emplace_back(kGroupHeader, group);
  OwnedRecord letter{.topic = topic,
                     .key = std::optional<std::string>(record.key),
                     .value = std::optional<std::string>(record.value)};
  for (const HeaderView& header : record.headers) {
    const auto is_same = [&](const auto& own) { return own.first == header.key; };
    if (header.key != kSourceHeader && header.key != kRedrivenHeader &&
        std::ranges::none_of(added, is_same))
      letter.headers.Add(header.key, header.value);
  }
  for (const auto& [key, value] : added) letter.headers.Add(key, value);
  return letter;
}

std::string DescribeDeadLetter(const ReadRecord& record, const Status& error,
                               const std::string& topic) {
  return StrCat(DescribeRecord(OriginalRecord(record)), " has failed, and is now in topic ",
                QuoteText(topic), ": ", EscapeText(error.ToString(), kDeadLetterErrorBytes));
}

}  // namespace varve::client
