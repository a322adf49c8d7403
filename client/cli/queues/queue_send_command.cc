// varve queue send
#include <poll.h>
#include <unistd.h>

#include <algorithm>
#include <memory>
#include <utility>

#include "client/cli/core/command_options.h"
#include "client/cli/core/outage_watch.h"
#include "client/cli/core/quantity.h"
#include "client/cli/core/record_source.h"
#include "client/cli/core/resume_point.h"
#include "client/cli/core/status_json.h"
#include "client/cli/core/terminal.h"
#include "client/cli/queues/queue_commands.h"
#include "client/cli/queues/queue_output.h"
#include "client/cli/queues/quota_wait.h"
#include "common/base/text.h"
#include "varve/queue.h"

namespace varve::cli {
namespace {

struct QueueSendOptions {
  std::string name;
  std::vector<std::string> bodies;
  std::string file = "-";
  std::string records = "lines";
  std::vector<std::string> headers;
  bool to_exchange = false;
  QueueMessage message;  // the properties of every message
  std::chrono::nanoseconds delay{0};
  std::chrono::nanoseconds ttl{0};
};

// Sends messages in order, one request at a time, and stops at the first failure. Not thread-safe.
class QueueBatcher {
 public:
  QueueBatcher(QueueClient queues, QueueTarget target, QueueMessage pattern, std::string unit)
      : queues_(std::move(queues)),
        target_(std::move(target)),
        pattern_(std::move(pattern)),
        resume_(std::move(unit)) {
    for (const QueueField& header : pattern_.headers)
      pattern_bytes_ += header.name.size() + std::get<std::string>(header.value).size();
    batch_limit_ = std::min(kBatchMessages, 1 + kBatchHeaders / (1 + pattern_.headers.size()));
  }

  void Add(std::string_view body) {
    const size_t bytes = body.size() + pattern_bytes_;
    if (batch_.size() == batch_limit_ || batch_bytes_ + bytes > kBatchBytes) Flush();
    if (!error_.ok()) return;
    batch_.push_back(pattern_);
    batch_.back().body = body;
    batch_bytes_ += bytes;
  }
  void Flush() {
    if (batch_.empty()) return;
    const size_t count = batch_.size();
    batch_bytes_ = 0;
    const Result<std::vector<Status>> results =
        WhenQuotaAllows([&] { return queues_.Send(target_, batch_); });
    batch_.clear();
    for (size_t i = 0; i < count; ++i) {
      const Status status = results.ok() ? (*results)[i] : results.status();
      ++(status.ok() ? sent_ : failed_);
      const uint64_t item = sent_ + failed_;
      status.ok() ? resume_.NoteStored(item) : resume_.NoteFailed(item, status.outcome());
      Fail(status);
    }
  }
  void Fail(const Status& why) {
    if (error_.ok()) error_ = why;
  }

  [[nodiscard]] const Status& error() const { return error_; }
  [[nodiscard]] Status ErrorWithResumePoint() const { return resume_.Explain(error_); }
  [[nodiscard]] uint64_t sent() const { return sent_; }
  [[nodiscard]] uint64_t failed() const { return failed_; }

 private:
  static constexpr size_t kBatchMessages = 2'000;
  static constexpr size_t kBatchHeaders = 50'000;
  static constexpr size_t kBatchBytes = size_t{1} << 20;

  QueueClient queues_;
  const QueueTarget target_;
  const QueueMessage pattern_;
  ResumePoint resume_;
  size_t pattern_bytes_ = 0;
  size_t batch_limit_ = 0;
  std::vector<QueueMessage> batch_;
  size_t batch_bytes_ = 0;
  uint64_t sent_ = 0;
  uint64_t failed_ = 0;
  Status error_;
};

bool StandardInputIsReady() {
  constexpr int kLingerMs = 2;
  pollfd input{STDIN_FILENO, POLLIN, 0};
  return ::poll(&input, 1, kLingerMs) > 0;
}

Status SendInput(const QueueSendOptions& options, QueueBatcher& batcher) {
  const Result<RecordCut> cut = ParseRecordCut(options.records);
  if (!cut.ok()) return cut.status();
  if (cut->kind == RecordCut::Kind::kJsonLines)
    return UsageError("queue send does not read records from JSON",
                      "Use --records lines, which sends each line as a body.");
  Result<InputFile> input = InputFile::Open(options.file);
  if (!input.ok()) return input.status();
  // What has arrived is sent before a read that may wait for long.
  bool short_read = false;
  RecordSource source(*cut, [&](char* buffer, size_t size) -> Result<size_t> {
    if (options.file == "-" ? !StandardInputIsReady() : short_read) batcher.Flush();
    if (!batcher.error().ok()) return batcher.error();
    Result<size_t> read = input->Read(buffer, size);
    short_read = !read.ok() || *read < size;
    return read;
  });
  while (batcher.error().ok()) {
    const Result<std::optional<std::string_view>> body = source.Next();
    if (Interrupted()) return CutShortError();  // It may have cut the input within a message.
    if (!body.ok()) return body.status();
    if (!body->has_value()) break;
    batcher.Add(**body);
  }
  AcceptInterrupt();  // Each message is sent or causes an error.
  return Status();
}

Result<QueueMessage> MessagePatternOf(const QueueSendOptions& options, bool ttl_given) {
  if (!options.message.message_id.empty() && options.bodies.size() != 1)
    return UsageError("--id names one message", "Give exactly one VALUE with --id.");
  QueueMessage message = options.message;
  message.delay = std::chrono::ceil<std::chrono::milliseconds>(options.delay);
  if (ttl_given) message.ttl = std::chrono::ceil<std::chrono::milliseconds>(options.ttl);
  for (const std::string& header : options.headers) {
    const size_t equals = header.find('=');
    if (equals == 0 || equals == std::string::npos)
      return UsageError("header " + QuoteText(header) + " lacks a name or a value",
                        "Write -H name=value.");
    message.headers.push_back({header.substr(0, equals), header.substr(equals + 1)});
  }
  return message;
}

CommandEnd SendToQueue(const GlobalOptions& global, const QueueSendOptions& options,
                       bool ttl_given) {
  Result<QueueMessage> pattern = MessagePatternOf(options, ttl_given);
  if (!pattern.ok()) return pattern.status();
  const Result<Client> client = Connect(global);
  if (!client.ok()) return client.status();
  QueueBatcher batcher(
      QueueClient(*client, global.virtual_host),
      options.to_exchange ? QueueTarget::Exchange(options.name) : QueueTarget{options.name},
      *std::move(pattern), InputUnit(!options.bodies.empty(), options.records));
  OutageWatch outages(global, *client);
  CatchInterrupts();
  if (!options.bodies.empty()) AcceptInterrupt();
  for (const std::string& body : options.bodies) batcher.Add(body);
  const Status read = options.bodies.empty() ? SendInput(options, batcher) : Status();
  batcher.Flush();
  batcher.Fail(read);
  if (!batcher.error().ok() && batcher.sent() == 0 && !Interrupted())
    return batcher.ErrorWithResumePoint();
  if (global.output == OutputFormat::kTable) {
    Note(global, "sent " + CountText(batcher.sent(), "message") + " to " + QuoteText(options.name));
  } else {
    const Json summary = Json::object(
        {{"name", options.name}, {"messages", batcher.sent()}, {"failed", batcher.failed()}});
    batcher.Fail(WriteOut(DumpJson(summary, -1)));
  }
  return batcher.error().ok() ? CommandEnd()
                              : CommandEnd(kExitPartial, batcher.ErrorWithResumePoint());
}

void AddMessageOptions(CLI::App& command, QueueSendOptions& options) {
  QueueMessage& message = options.message;
  AddValue(command, "-H,--header", "NAME=VALUE", options.headers,
           "Text header of every message; repeatable")
      ->expected(1)
      ->take_all();
  AddValue(command, "--id", "ID", message.message_id, "Message id, the key of deduplication");
  AddValue(command, "--content-type", "TYPE", message.content_type, "Such as application/json");
  AddValue(command, "--correlation-id", "ID", message.correlation_id, "Id that a reply repeats");
  AddValue(command, "--reply-to", "QUEUE", message.reply_to, "Queue for the reply");
  AddValue(command, "--priority", "N", message.priority, "0 to 255; higher comes first");
  AddDuration(command, "--delay", options.delay, "Time until the message becomes ready");
  AddDuration(command, "--ttl", options.ttl, "Time after which the message expires");
}

}  // namespace

void AddQueueSend(CLI::App& queue, CommandContext& context) {
  auto options = std::make_shared<QueueSendOptions>();
  CLI::App* command =
      AddCommand(queue, "send", "Send messages and wait until they are durable",
                 {"varve queue send jobs 'resize 17.png' --id job-17 --delay 10s",
                  "varve queue send jobs -H tenant=acme < jobs.txt",
                  "varve queue send logs --exchange --routing-key error 'no disk'"});
  command->add_option("NAME", options->name, "Queue, or with --exchange an exchange")->required();
  CLI::Option* bodies =
      AddStrings(*command, "VALUE", options->bodies, "Bodies; without any, the input is read");
  AddValue(*command, "--file", "FILE", options->file, "Input; default: standard input")
      ->excludes(bodies);
  AddValue(*command, "--records", "FORMAT", options->records,
           "Input format: lines, raw-lines (bytes unchanged), length-prefixed (4 bytes, "
           "big endian) or whole-file-chunks:SIZE")
      ->capture_default_str();
  CLI::Option* exchange =
      command->add_flag("--exchange", options->to_exchange, "NAME is an exchange");
  AddValue(*command, "--routing-key", "KEY", options->message.routing_key,
           "Routing key at the exchange")
      ->needs(exchange);
  AddMessageOptions(*command, *options);
  AddCommonOptions(*command, context.options, {"table", "json"});
  command->callback([&context, options, command] {
    context.action = [&context, options, ttl_given = command->count("--ttl") > 0] {
      return SendToQueue(context.options, *options, ttl_given);
    };
  });
}

}  // namespace varve::cli
