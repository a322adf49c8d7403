// varve produce TOPIC [VALUE...]
#include <poll.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <functional>
#include <memory>
#include <optional>

#include "client/cli/core/command_options.h"
#include "client/cli/core/outage_watch.h"
#include "client/cli/core/record_format.h"
#include "client/cli/core/record_source.h"
#include "client/cli/core/terminal.h"
#include "client/cli/records/conditional_input.h"
#include "client/cli/records/delivery_ledger.h"
#include "client/cli/records/json_record.h"
#include "client/cli/records/once_sender.h"
#include "client/cli/records/topic_limits.h"
#include "client/cli/records/value_decoder.h"
#include "common/base/strings.h"
#include "varve/admin.h"
#include "varve/producer.h"
#include "varve/transaction.h"

namespace varve::cli {
namespace {

struct ProduceOptions {
  std::string topic;
  std::vector<std::string> values;
  std::string file = "-";
  std::optional<std::string> key;
  std::string key_separator;
  std::vector<std::string> headers;
  int64_t partition = -1;
  std::string records = "lines";
  bool keep_partitions = false;
  bool tombstones = false;
  Compression compression = Compression::kNone;
  uint64_t batch_bytes = 128 * 1024;
  std::chrono::nanoseconds linger = std::chrono::milliseconds(2);
  std::chrono::nanoseconds delivery_timeout = std::chrono::seconds(30);
  bool delivery_timeout_given = false;
  std::string transactional_id;
  bool abort = false;
  std::optional<std::string> expected_offset;
  std::optional<std::string> keys_unchanged_since;
  std::optional<std::string> id;
  bool once = false;

  // The position of a conditional append.
  [[nodiscard]] const std::optional<std::string>& position() const {
    return expected_offset ? expected_offset : keys_unchanged_since;
  }
  [[nodiscard]] std::chrono::milliseconds patience() const {
    return std::chrono::duration_cast<std::chrono::milliseconds>(delivery_timeout);
  }
};

// How soon a waiting command notices an interrupt or a failure.
constexpr std::chrono::milliseconds kProducePollTime{200};

using SendRecord = std::function<Status(const RecordView&, DeliveryCallback)>;

// "k=v" to views into `texts`; "k" alone is a header without value.
Result<std::vector<HeaderView>> ParseHeaders(const std::vector<std::string>& texts) {
  std::vector<HeaderView> headers;
  for (const std::string& text : texts) {
    const size_t equals = text.find('=');
    if (equals == 0 || text.empty())
      return UsageError("header \"" + text + "\" has no name", "Write -H name=value.");
    HeaderView header{.key = std::string_view(text).substr(0, equals)};
    if (equals != std::string::npos) header.value = std::string_view(text).substr(equals + 1);
    headers.push_back(header);
  }
  return headers;
}

// Sends what a source yields, until it ends, something fails or the user interrupts.
class Sender {
 public:
  Sender(const ProduceOptions& options, std::string separator, std::vector<HeaderView> headers,
         std::optional<ValueFormat> format, SendRecord send, DeliveryLedger& ledger)
      : options_(options),
        separator_(std::move(separator)),
        headers_(std::move(headers)),
        format_(format),
        send_(std::move(send)),
        ledger_(ledger) {}

  // Sends one record of the input, or the value of one argument with `line` 0. False: stop.
  bool Send(std::string_view text, uint64_t line) {
    const bool json = options_.records == "jsonl";
    // Where lines have a structure, a blank one is not a record.
    if (line > 0 && (json || !separator_.empty()) &&
        text.find_first_not_of(" \t") == std::string_view::npos &&
        (json || text.find(separator_) == std::string_view::npos))
      return true;
    if (json) return SendJson(text, line);
    const KeyedValue split = SplitKey(text, separator_);
    std::optional<std::string_view> key = split.key;
    if (options_.key) key = *options_.key;
    return Submit({.key = key, .value = split.value, .headers = headers_}, line);
  }

  void SendAll(RecordSource& source) {
    while (true) {
      const Result<std::optional<std::string_view>> record = source.Next();
      // The input may have been cut within a record by the interrupt or the failure.
      if (Interrupted() || ledger_.failed() > 0) return;
      if (!record.ok()) return ledger_.AddRefused(record.status());
      input_ended_ = !record->has_value();
      if (input_ended_ || !Send(**record, source.line())) return;
    }
  }

  [[nodiscard]] bool input_ended() const { return input_ended_; }
  // May be called from any thread.
  [[nodiscard]] uint64_t submitted() const { return submitted_; }

 private:
  bool SendJson(std::string_view text, uint64_t line) {
    const Result<JsonRecord> parsed = ParseJsonRecord(text);
    if (!parsed.ok()) {
      ledger_.AddRefused(parsed.status(), line);
      return false;
    }
    if (parsed->id && !options_.once) {
      ledger_.AddRefused(UsageError("the record has an \"id\"", "Add --once to store it once."),
                         line);
      return false;
    }
    std::vector<HeaderView> headers;
    for (const JsonRecord::Header& header : parsed->headers)
      headers.push_back({header.key, header.value});
    headers.insert(headers.end(), headers_.begin(), headers_.end());
    if (parsed->id) headers.push_back({kIdHeader, *parsed->id});
    return Submit({.partition = options_.keep_partitions ? parsed->partition : std::nullopt,
                   .key = parsed->key,
                   .value = parsed->value,
                   .headers = headers,
                   .timestamp_ms = parsed->timestamp_ms},
                  line);
  }

  // The broker would refuse the whole batch, and could not name the line.
  [[nodiscard]] Status CheckFormat(const RecordView& record, uint64_t line) const {
    if (!format_ || !record.value) return Status();
    const absl::Status why = CheckValue(*format_, *record.value);
    if (why.ok()) return Status();
    return RefusalError(
        "INVALID_VALUE",
        StrCat(line > 0 ? "the value" : StrCat("value ", submitted()), " is ", MessageOf(why)),
        "Send values in the format that the topic's value.format names.");
  }

  bool Submit(const RecordView& input, uint64_t line) {
    const auto value = options_.tombstones && input.value == "" ? std::nullopt : input.value;
    RecordView record{options_.topic, input.partition, input.key,
                      value,          input.headers,   input.timestamp_ms};
    ++submitted_;
    const uint64_t item = line > 0 ? line : submitted();
    if (const Status status = CheckFormat(record, line); !status.ok()) {
      ledger_.AddRefused(status, item);
      return false;
    }
    if (options_.partition >= 0) record.partition = static_cast<uint32_t>(options_.partition);
    const uint64_t bytes = record.key.value_or("").size() + record.value.value_or("").size();
    // Two words, so that the callback needs no allocation. No record has 2^27 bytes.
    constexpr int kSizeBits = 27;
    const uint64_t packed = item << kSizeBits | bytes;
    const Status status = send_(record, [ledger = &ledger_, packed](const DeliveryReport& report) {
      ledger->Add(report, packed % (uint64_t{1} << kSizeBits), packed >> kSizeBits);
    });
    if (!status.ok()) ledger_.AddRefused(status, item);
    return status.ok() && ledger_.failed() == 0;
  }

  const ProduceOptions& options_;
  const std::string separator_;
  const std::vector<HeaderView> headers_;
  const std::optional<ValueFormat> format_;
  const SendRecord send_;
  DeliveryLedger& ledger_;
  std::atomic<uint64_t> submitted_ = 0;
  bool input_ended_ = false;
};

Status SendInput(const ProduceOptions& options, bool quiet, const DeliveryLedger& ledger,
                 Sender& sender) {
  if (!options.values.empty()) {
    for (const std::string& value : options.values) {
      if (!sender.Send(value, 0)) break;
    }
    return Status();
  }
  const Result<RecordCut> cut = ParseRecordCut(options.records);
  if (!cut.ok()) return cut.status();
  Result<InputFile> input = InputFile::Open(options.file);
  if (!input.ok()) return input.status();
  RecordSource source(*cut, [&](char* buffer, size_t size) -> Result<size_t> {
    // A failure must end the command even if the pipe stays silent.
    while (!input->AwaitReadable(kProducePollTime))
      if (ledger.failed() > 0) return size_t{0};
    return input->Read(buffer, size);
  });
  const auto sample = [&, total = static_cast<double>(input->BytesLeft())] {
    ProgressSample now = ledger.Delivered();
    // Records that were read may still wait in the producer's buffer.
    const double delivered = static_cast<double>(now.records) /
                             static_cast<double>(std::max<uint64_t>(1, sender.submitted()));
    if (total > 0) now.done = delivered * (1 - static_cast<double>(input->BytesLeft()) / total);
    return now;
  };
  const Progress progress(!quiet && !input->is_terminal(), "delivered", sample);
  sender.SendAll(source);
  return Status();
}

ProducerOptions OptionsOf(const ProduceOptions& options) {
  ProducerOptions producer;
  producer.batch_bytes = options.batch_bytes;
  producer.batch_max_bytes = std::max(producer.batch_max_bytes, producer.batch_bytes);
  producer.compression = options.compression;
  producer.linger = std::chrono::duration_cast<std::chrono::microseconds>(options.linger);
  producer.delivery_timeout = options.patience();
  return producer;
}

// Sends what `input` has, and waits until it is reported.
using Input = std::function<Status(SendRecord)>;

// Each record has its own timeout, but a quota may hold it back for any time.
template <class AnyProducer>
void AwaitReports(AnyProducer& producer, const DeliveryLedger& ledger) {
  while (!Interrupted() && ledger.failed() == 0)
    if (!HasReason(producer.Flush(kProducePollTime), Reason::DEADLINE_EXCEEDED)) return;
}

Status SendPlainly(const Client& client, const ProduceOptions& options, const TopicLimits& limits,
                   DeliveryLedger& ledger, const Input& input) {
  Result<Producer> producer = Producer::Create(client, OptionsOf(options));
  if (!producer.ok()) return producer.status();
  // The producer would go on with the later records, which would leave a gap before them.
  ledger.StopAtFirstFailure([&producer] { (void)producer->Close({}); });
  bool knows_topic = false;
  const Status sent = input([&](const RecordView& record, DeliveryCallback callback) {
    if (knows_topic || !limits.MayRefuse(record))
      return record.SendTo(*producer, std::move(callback));
    // Until it knows the topic, the producer refuses late, which would stop earlier records too.
    AwaitReports(*producer, ledger);
    knows_topic = true;
    const Status accepted = record.SendTo(*producer, std::move(callback));
    AwaitReports(*producer, ledger);
    return accepted;
  });
  AwaitReports(*producer, ledger);
  // Close must not do this waiting, because a failure could then no longer cut it short.
  (void)producer->Flush(options.patience());
  const Status closed = producer->Close({});
  return sent.ok() ? closed : sent;
}

// All of it is one transaction: committed when nothing failed, nor the user interrupted.
Status SendInTransaction(const Client& client, const ProduceOptions& options, bool quiet,
                         const DeliveryLedger& ledger, const Input& input) {
  Result<TransactionalProducer> producer = TransactionalProducer::Create(
      client, {.transactional_id = options.transactional_id, .producer = OptionsOf(options)});
  if (!producer.ok()) return producer.status();
  if (Status status = producer->Begin(options.patience()); !status.ok()) return status;
  Status status = input([&](const RecordView& record, DeliveryCallback callback) {
    return record.SendTo(*producer, std::move(callback));
  });
  if (status.ok()) AwaitReports(*producer, ledger);
  if (status.ok()) status = producer->Flush(options.patience());
  if (status.ok() && ledger.failed() == 0 && !options.abort && !Interrupted())
    return producer->Commit(options.patience());
  const Status aborted = producer->Abort(options.patience());
  if (!status.ok() || !aborted.ok()) return status.ok() ? aborted : status;
  if (ledger.failed() == 0 && !options.abort)
    return RefusalError("CANCELLED", "interrupted: the transaction was aborted",
                        "Send the whole input again.");
  if (!quiet) WriteErr("the transaction was aborted\n");
  return Status();
}

// Sends nothing unless the whole input is valid.
Status SendConditionally(const Client& client, const ProduceOptions& options,
                         DeliveryLedger& ledger, const Input& input) {
  ConditionalInput records;
  if (Status read = input(std::bind_front(&ConditionalInput::Add, &records));
      !read.ok() || ledger.failed() > 0)
    return read;
  if (Interrupted())
    return RefusalError("CANCELLED", "interrupted: nothing was sent",
                        "Send the whole input again.");
  const TopicPartition partition{options.topic, static_cast<uint32_t>(options.partition)};
  Result<ConditionalWriter> writer =
      ConditionalWriter::Create(client, partition, {options.patience(), options.compression});
  if (!writer.ok()) return writer.status();
  const LogPosition position = *LogPosition::Parse(*options.position());
  if (options.keys_unchanged_since) {
    const Result<AppendedRecords> stored =
        writer->AppendIfKeysUnchanged(records.records(), position);
    if (stored.ok()) records.ReportStored(partition, stored->first_offset);
    return stored.status();
  }
  const Result<LogPosition> next = writer->Append(records.records(), position);
  if (!next.ok()) return next.status();
  records.ReportStored(partition, position.offset);
  ledger.SetNextPosition(next->offset, next->ToString());
  return Status();
}

// With --id, the records are numbered, so the same input gets the same ids again.
Status SendOnce(const Client& client, const ProduceOptions& options, DeliveryLedger& ledger,
                const Input& input) {
  OnceSender sender(IndexedTopic(client, options.topic, {options.patience()}), ledger);
  uint64_t number = 0;
  return input([&](const RecordView& record, DeliveryCallback callback) {
    if (!options.id) return sender.Add(record, std::move(callback));
    const std::string id = ++number == 1 ? *options.id : StrCat(*options.id, "\t", number);
    std::vector<HeaderView> headers(record.headers.begin(), record.headers.end());
    headers.push_back({kIdHeader, id});
    return sender.Add({.key = record.key,
                       .value = record.value,
                       .headers = headers,
                       .timestamp_ms = record.timestamp_ms},
                      std::move(callback));
  });
}

Status CheckProduceOptions(const ProduceOptions& options) {
  if (const Result<RecordCut> cut = ParseRecordCut(options.records); !cut.ok()) return cut.status();
  const bool json = options.records == "jsonl";
  if (options.key && !options.key_separator.empty())
    return UsageError("--key and --key-separator cannot be combined", "Give one of them.");
  if (json && (options.key || !options.key_separator.empty()))
    return UsageError("with --records jsonl each line has its own key",
                      "Remove --key and --key-separator.");
  if (options.keep_partitions && (!json || options.partition >= 0))
    return UsageError("--keep-partitions needs --records jsonl, and no --partition",
                      "Only JSON lines name their partition.");
  if (options.once && !json)
    return UsageError("--once needs --records jsonl", "For other input, use --id.");
  if (options.id && (options.id->empty() || options.id->find('\t') != std::string::npos))
    return UsageError("--id is empty or has a tab", "Give the name of this request.");
  if (!options.values.empty() && options.file != "-")
    return UsageError("values and --file cannot be combined", "Give one of them.");
  if (options.abort && options.transactional_id.empty())
    return UsageError("--abort needs a transaction", "Give --transactional-id as well.");
  if (!options.position()) return Status();
  const std::string flag = options.expected_offset ? "--expected-offset" : "--keys-unchanged-since";
  if (options.partition < 0)
    return UsageError(flag + " needs a partition", "Give --partition as well.");
  const Result<LogPosition> expected = LogPosition::Parse(*options.position());
  if (expected.ok()) return Status();
  return UsageError(flag + " " + std::string(expected.status().message()),
                    "Give an offset, or the next position that an append or a read has printed.");
}

// Fails if no broker answers within --timeout, before any input is consumed. A delivery timeout
// that was given explicitly takes its place.
Status AwaitBroker(const GlobalOptions& global, const ProduceOptions& options,
                   const Client& client) {
  using std::chrono::steady_clock;
  auto limit = global.timeout;
  if (options.delivery_timeout_given)
    limit = global.timeout_given ? std::min(global.timeout, options.delivery_timeout)
                                 : options.delivery_timeout;
  const auto deadline = steady_clock::now() + limit;
  while (true) {
    Status status = Admin(client).GetFeatures().status();
    if (status.ok() || (!status.retryable() && !HasReason(status, Reason::DEADLINE_EXCEEDED)))
      return status;
    if (steady_clock::now() >= deadline)
      return Status({.reason = std::string(status.reason()),
                     .message = std::string(status.message()),
                     .advice = std::string(status.advice()),
                     .retryable = true,
                     .outcome = RequestOutcome::kNotApplied});
    poll(nullptr, 0, 50);
  }
}

CommandEnd Produce(const GlobalOptions& global, const ProduceOptions& options) {
  const Result<std::vector<HeaderView>> headers = ParseHeaders(options.headers);
  if (!headers.ok()) return headers.status();
  const Result<std::string> separator = Unescape(options.key_separator);
  if (!separator.ok()) return separator.status();
  if (Status status = CheckProduceOptions(options); !status.ok()) return status;
  if (options.file != "-" && access(options.file.c_str(), R_OK) != 0)
    return InputFile::Open(options.file).status();
  const Result<Client> client = Connect(global);
  if (!client.ok()) return client.status();
  if (Status status = AwaitBroker(global, options, *client); !status.ok()) return status;
  const Result<TopicDescription> topic = Admin(*client).GetTopic(options.topic);
  const std::optional<ValueFormat> format = ValueFormatOfTopic(topic);
  DeliveryLedger ledger(options.topic, InputUnit(!options.values.empty(), options.records));
  OutageWatch outages(global, *client);
  CatchInterrupts();
  const Input input = [&](SendRecord send) {
    Sender sender(options, *separator, *headers, format, std::move(send), ledger);
    Status status = SendInput(options, global.quiet, ledger, sender);
    // From here on, each record is delivered or causes an error.
    if (sender.input_ended() || !options.values.empty()) AcceptInterrupt();
    return status;
  };
  const Status sent = options.position() ? SendConditionally(*client, options, ledger, input)
                      : options.id || options.once ? SendOnce(*client, options, ledger, input)
                      : options.transactional_id.empty()
                          ? SendPlainly(*client, options, TopicLimits(topic), ledger, input)
                          : SendInTransaction(*client, options, global.quiet, ledger, input);
  if (!sent.ok() && ledger.empty()) return sent;
  if (global.output == OutputFormat::kJson) {
    if (Status status = WriteOut(ledger.Json() + "\n"); !status.ok()) return status;
  } else if (!global.quiet) {
    WriteErrLine(ledger.Text());
  }
  if (CommandEnd end = ledger.End(); !end.error.ok()) return end;
  return sent.ok() && CutShortByInterrupt() ? ledger.WithResumePoint(CutShortError()) : sent;
}

void AddInputOptions(CLI::App& command, ProduceOptions& options) {
  command.add_option("TOPIC", options.topic, "Topic to produce to")->required();
  AddStrings(command, "VALUE", options.values,
             "Record values; without any, records are read from --file");
  AddValue(command, "--file", "FILE", options.file, "Input file; - is standard input")
      ->capture_default_str();
  AddValue(command, "--records", "FORMAT", options.records,
           "Input format: lines, raw-lines (bytes unchanged), jsonl (from consume -o jsonl), "
           "length-prefixed (4 bytes, big endian) or whole-file-chunks:SIZE")
      ->capture_default_str();
  command.add_flag("--keep-partitions", options.keep_partitions,
                   "With --records jsonl: send each record to the partition that it names");
  AddOptional(command, "-k,--key", "KEY", options.key, "Key of every record");
  AddValue(command, "--key-separator", "SEP", options.key_separator,
           "Separator between key and value; \\t and \\xHH escapes are allowed");
  AddValue(command, "-H,--header", "NAME=VALUE", options.headers,
           "Header of every record; repeatable")
      ->expected(1)
      ->take_all();
  command.add_flag("--tombstones", options.tombstones,
                   "Send empty values as tombstones, which delete their key in a compacted topic");
}

void AddSendOptions(CLI::App& command, ProduceOptions& options) {
  AddValue(command, "-p,--partition", "N", options.partition,
           "Partition; default: chosen by key, or in rotation for records without a key")
      ->check(CLI::Range(int64_t{0}, int64_t{UINT32_MAX}));
  AddCompression(command, options.compression);
  AddSize(command, "--batch-bytes", options.batch_bytes, "Size at which a batch is sent at once");
  AddDuration(command, "--linger", options.linger, "How long a batch waits for more records");
  AddDuration(command, "--delivery-timeout", options.delivery_timeout,
              "Time limit for each record, with retries but without waits for a quota. The first "
              "failure ends the sending, and the error says where to resume")
      ->each([&options](const std::string&) { options.delivery_timeout_given = true; });
  AddValue(command, "--transactional-id", "ID", options.transactional_id,
           "Send all records in one transaction under this id");
  command.add_flag("--abort", options.abort,
                   "With --transactional-id: abort the transaction at the end, to test readers");
  AddOptional(
      command, "--expected-offset", "POSITION", options.expected_offset,
      "Store all records as one batch at this offset, or none if the partition ends elsewhere")
      ->excludes("--transactional-id", "--batch-bytes", "--linger");
  AddOptional(command, "--keys-unchanged-since", "POSITION", options.keys_unchanged_since,
              "Store all records as one batch, or none if one of their keys was written since this "
              "position")
      ->excludes("--expected-offset", "--transactional-id", "--batch-bytes", "--linger");
}

void AddOnceOptions(CLI::App& command, ProduceOptions& options) {
  CLI::Option* id = AddOptional(
      command, "--id", "ID", options.id,
      "Store the input once in an indexed topic, however often the command is repeated. "
      "Each record after the first has a tab and its number behind ID");
  CLI::Option* once = command.add_flag(
      "--once", options.once,
      "With --records jsonl: store each record once, by its \"id\" or its header varve-id");
  once->excludes(id);
  for (CLI::Option* option : {id, once})
    option->excludes("--partition", "--keep-partitions", "--compress", "--batch-bytes", "--linger",
                     "--transactional-id", "--expected-offset", "--keys-unchanged-since");
}

}  // namespace

void AddProduceCommand(CLI::App& root, CommandContext& context) {
  auto options = std::make_shared<ProduceOptions>();
  CLI::App* command =
      AddCommand(root, "produce", "Send records and wait until they are durable",
                 {"varve produce orders 'first order' 'second order'",
                  "varve produce orders --key-separator : -H source=till < orders.txt",
                  "varve produce orders --records jsonl --keep-partitions --file orders.jsonl",
                  "varve produce payments --id payment-17 --key anna 500",
                  "varve produce images --file photo.tar --records whole-file-chunks:64KiB"});
  AddInputOptions(*command, *options);
  AddSendOptions(*command, *options);
  AddOnceOptions(*command, *options);
  AddCommonOptions(*command, context.options, {"table", "json"});
  SetAction(*command, context, Produce, options);
}

}  // namespace varve::cli
