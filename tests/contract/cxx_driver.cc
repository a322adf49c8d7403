// Does with libvarve what a scenario says. driver.py describes the commands.
//   varve_contract_driver poll|callback|cxx SERVERS [LOG_TOPIC]
#include <semaphore.h>
#include <varve/varve.h>

#include <atomic>
#include <csignal>
#include <future>
#include <iostream>
#include <mutex>
#include <thread>

#include "tests/contract/channel.h"
#include "tests/contract/key_commands.h"
#include "tests/contract/reading_commands.h"

namespace varve::contract {
namespace {

using namespace std::chrono_literals;
using std::chrono::milliseconds;
using Sender = std::function<Status(const ProducerRecord&)>;

milliseconds Duration(const Json& command, const char* name, milliseconds otherwise = 60s) {
  if (!command.contains(name)) return otherwise;
  return milliseconds(static_cast<int64_t>(command[name].get<double>() * 1000));
}

std::string Text(const Json& command, const char* name) { return command.value(name, ""); }

Json Describe(const Status& status) {
  if (status.ok()) return nullptr;
  return {{"reason", status.reason()},
          {"retryable", status.retryable()},
          {"message", status.message().substr(0, 300)},
          {"advice", status.advice()}};
}

Json Describe(const LogPosition& position) {
  return {position.offset, position.leader_epoch,
          std::vector<uint8_t>(position.topic_id.begin(), position.topic_id.end())};
}

LogPosition ParsePosition(const Json& parts) {
  const auto id = parts[2].get<std::vector<uint8_t>>();
  return {parts[0], parts[1], std::string(id.begin(), id.end())};
}

Json Describe(const ConsumerStats& stats) {
  return {{"commits", stats.commits},
          {"failures", stats.failures},
          {"retries", stats.retries},
          {"dead_letters", stats.dead_letters},
          {"aborts", stats.aborts}};
}

Json Describe(const QueueConsumerStats& stats) {
  return {
      {"failures", stats.failures}, {"retries", stats.retries}, {"rejections", stats.rejections}};
}

void TellRewind(const std::vector<PartitionOffset>& offsets) {
  Json list = Json::array();
  for (const PartitionOffset& each : offsets)
    list.push_back(Json::array({each.partition.topic, each.partition.partition, each.offset}));
  Tell({{"event", "on_rewind"}, {"offsets", list}});
}

// A failed call of the library ends the command with this exception.
struct Failed {
  Status status;
};

void Check(const Status& status) {
  if (!status.ok()) throw Failed{status};
}

template <class T>
T Checked(Result<T> result) {
  Check(result.status());
  return *std::move(result);
}

Client Connect(ClientOptions options) {
  if (std::getenv("CLIENT_LOGIN") != nullptr) return Checked(Client::FromEnvironment(options));
  return Checked(Client::Create(options));
}

// Python's defaults have this ratio.
milliseconds DeliveryTimeout() {
  return milliseconds(static_cast<int64_t>(2000 * std::stod(std::getenv("CLIENT_TIMEOUT"))));
}

Status SendAll(const Json& records, const Sender& send) {
  for (const Json& each : records) {
    const std::string topic = each["topic"];
    std::string value = each["value"];
    value.resize(each.value("size", value.size()), '.');
    if (Status sent = send({.topic = topic, .value = value}); !sent.ok()) return sent;
  }
  return {};
}

// Each public method is a command. The scenario creates an object before any thread uses it.
class Driver {
 public:
  Driver(bool use_callbacks, std::string servers, std::string log_topic, Mailboxes& mailboxes)
      : use_callbacks_(use_callbacks),
        mailboxes_(mailboxes),
        client_(Connect({.bootstrap = {servers}, .log = Sink(log_topic)})),
        producer_(Checked(Producer::Create(client_, {.delivery_timeout = DeliveryTimeout()}))) {
    sem_init(&stop_event_, 0, 0);
  }

  Json OpenConsumer(const Json& command) {
    ConsumerOptions options{.group = command["group"], .topics = command["topics"]};
    options.pattern = Text(command, "pattern");
    options.member = Text(command, "member");
    if (command.contains("auto_commit")) options.auto_commit = command["auto_commit"].get<bool>();
    options.session_timeout = Duration(command, "session_timeout", options.session_timeout);
    options.disconnect_timeout = std::min(options.disconnect_timeout, options.session_timeout);
    options.progress_timeout = Duration(command, "progress_timeout", options.progress_timeout);
    if (Text(command, "start") == "end") options.start = StartPosition::End();
    if (command.contains("time")) options.start = ParseTime(command["time"]);
    detailed_ = command.value("detailed", false);
    keeps_ = command.value("keep", false);
    auto_commit_ = options.auto_commit;
    if (command.value("listen", false))
      options.listener.assigned = [](const auto&) { Tell({{"event", "assigned"}}); };
    consumer_.emplace(Checked(Consumer::Create(client_, options)));
    if (command.contains("max_records"))
      Check(consumer_->SetMaxPollRecords(command["max_records"].get<size_t>()));
    return {};
  }

  Json OpenReader(const Json& command) {
    partition_ = {command["topic"], 0};
    reader_.emplace(Checked(Reader::Create(client_)));
    Check(command.contains("start")
              ? reader_->AssignPositions({{partition_, ParsePosition(command["start"])}})
              : reader_->Assign({{partition_, command.contains("time") ? ParseTime(command["time"])
                                                                       : StartPosition::Start()}}));
    return {};
  }

  Json OpenWorker(const Json& command) {
    QueueConsumerOptions options{.queue = command["queue"], .prefetch = command["prefetch"]};
    options.lease = Duration(command, "lease", options.lease);
    worker_.emplace(Checked(QueueConsumer::Create(client_, options)));
    return {};
  }

  Json OpenTransactional(const Json& command) {
    if (transactional_) replaced_.push_back(*std::move(transactional_));
    transactional_.emplace(Checked(TransactionalProducer::Create(
        client_, {command["transactional_id"], Duration(command, "transaction_timeout")})));
    return {};
  }

  Json Poll(const Json& command) {
    const milliseconds timeout = Duration(command, "timeout");
    if (!use_callbacks_) return Process(Checked(PollSource(timeout)));
    std::promise<size_t> processed;
    std::future<size_t> result = processed.get_future();
    SetCallback([&](Result<Records> records) {
      SetCallback({});
      try {
        processed.set_value(Process(Checked(std::move(records))));
      } catch (...) {
        processed.set_exception(std::current_exception());
        if (records.ok()) throw;
      }
    });
    result.wait_for(timeout);
    EndCallbacks();
    return result.wait_for(0s) == std::future_status::ready ? result.get() : 0;
  }

  Json Loop(const Json&) {
    Status ended;
    const auto deliver = [&](Result<Records> records) {
      if (records.ok()) return (void)Process(*records);
      Tell({{"event", "error"}, {"error", Describe(records.status())}});
      if (Consumer::CanContinue(records.status())) return;
      ended = records.status();
      stopped_ = true;
      sem_post(&stop_event_);
    };
    if (use_callbacks_) {
      SetCallback(deliver);
      while (!stopped_) sem_wait(&stop_event_);
      EndCallbacks();
    }
    while (!stopped_) {
      try {
        deliver(PollSource(200ms));
      } catch (const std::runtime_error&) {  // A service logs its handler's exception, and goes on.
      }
    }
    Check(ended);
    return {};
  }

  Json TakeJobs(const Json&) {
    while (!stopped_) {
      for (const QueueDelivery& job : Checked(worker_->Poll(200ms))) {
        if (Ask(Describe(job), PlainSender())["then"] == "ok") Check(worker_->Acknowledge(job));
      }
    }
    return {};
  }

  Json Run(const Json& command) {
    RunOptions options;
    ReadRetryOptions(command, options);
    options.concurrency = command.value("concurrency", options.concurrency);
    options.window = command.value("window", options.window);
    if (command.contains("stop_timeout")) options.stop_timeout = Duration(command, "stop_timeout");
    if (command.contains("max_records")) return RunBatches(command, options);
    const auto handler = [&](const ReadRecord& record, const auto&... output) {
      return Handle(Describe(record), PlainSender(output...));
    };
    Check(command.value("output", false) ? consumer_->Run(producer_, handler, options)
                                         : consumer_->Run(handler, options));
    return {};
  }

  Json RunBatches(const Json& command, const RunOptions& options) {
    RunBatchOptions batches{.max_records = command["max_records"]};
    batches.max_wait = Duration(command, "max_wait", batches.max_wait);
    const auto handler = [&](const std::vector<ReadRecord>& records, const auto&... output) {
      Json call = Describe(records.front());
      for (const ReadRecord& record : records) call["batch"].push_back(Describe(record)["value"]);
      return Handle(call, PlainSender(output...));
    };
    Check(command.value("output", false)
              ? consumer_->RunBatches(producer_, handler, batches, options)
              : consumer_->RunBatches(handler, batches, options));
    return {};
  }

  Json RunWorker(const Json& command) {
    const QueueRunOptions options{.concurrency = command["concurrency"],
                                  .reports_outages = command.value("reports_outages", false)};
    const auto handler = [&](const QueueDelivery& job, const auto&... output) {
      return Handle(Describe(job), PlainSender(output...));
    };
    Check(command.value("output", false) ? worker_->Run(producer_, handler, options)
                                         : worker_->Run(handler, options));
    return {};
  }

  Json Transform(const Json& command) {
    TransformOptions options;
    ReadRetryOptions(command, options);
    options.stop_timeout = Duration(command, "stop_timeout", options.stop_timeout);
    if (command.value("on_rewind", false)) options.on_rewind = TellRewind;
    options.state_topic = Text(command, "state_topic");
    options.state_cache_bytes = command.value("state_cache_bytes", options.state_cache_bytes);
    const auto handler = [&](const ReadRecord& record, TransformOutput& output) {
      Json call = Describe(record);
      if (!options.state_topic.empty()) {
        const std::string state = output.state().value_or(""), value = call["value"];
        value == "delete" ? output.DeleteState() : output.SetState(state + value);
        call["state"] = state;
      }
      return Handle(call, [&](const ProducerRecord& r) { return output.Send(r); });
    };
    Check(consumer_->Transform(Text(command, "transactional_id"), handler, options));
    return {};
  }

  // Safe in a signal handler.
  void Stop() {
    stopped_ = true;
    sem_post(&stop_event_);
    if (consumer_) consumer_->Stop();
    if (worker_) worker_->Stop();
    WriteLine("{\"event\": \"stopping\"}\n");
  }

  Json KeepSending(const Json& command) {
    for (int i = 0; i < 8; ++i) SendAfterEachReport(command["topic"]);
    return {};
  }

  Json Append(const Json& command) {
    auto writer = Checked(ConditionalWriter::Create(client_, {command["topic"], 0}));
    const std::vector<ConditionalRecord> records = {{.value = Text(command, "value")}};
    const LogPosition expected = ParsePosition(command["expected"]);
    if (!use_callbacks_) return contract::Describe(Checked(writer.Append(records, expected)));
    std::promise<Result<LogPosition>> done;
    writer.AppendAsync(records, expected, [&](auto next) { done.set_value(std::move(next)); });
    return contract::Describe(Checked(done.get_future().get()));
  }

  Json Execute(const Json& command) {
    static const std::map<std::string, Json (Driver::*)(const Json&)> kMethods = {
        {"consumer", &Driver::OpenConsumer},
        {"reader", &Driver::OpenReader},
        {"worker", &Driver::OpenWorker},
        {"transactional", &Driver::OpenTransactional},
        {"poll", &Driver::Poll},
        {"loop", &Driver::Loop},
        {"take_jobs", &Driver::TakeJobs},
        {"run", &Driver::Run},
        {"run_worker", &Driver::RunWorker},
        {"transform", &Driver::Transform},
        {"keep_sending", &Driver::KeepSending},
        {"append", &Driver::Append}};
    const std::string name = command["do"];
    const milliseconds timeout = Duration(command, "timeout");
    if (kMethods.contains(name)) return (this->*kMethods.at(name))(command);
    if (ReadingCommands::Has(name)) return Checked(reading_.Execute(client_, command));
    if (name.starts_with("key_")) return Checked(ExecuteKeyCommand(client_, command));
    if (name == "assignment") return consumer_->assignment().size();
    if (name == "pause") {
      Check(consumer_->Pause({{command["topic"], 0}}));
      return {};
    }
    if (name == "stats") return contract::Describe(consumer_->stats());
    if (name == "worker_stats") return contract::Describe(worker_->stats());
    if (name == "listed_positions") {
      const auto ends = Checked(Admin(client_).ListOffsets({{partition_, StartPosition::End()}}));
      return Json::array({contract::Describe(reader_->positions().at(0).position()),
                          contract::Describe(ends.at(0).position())});
    }
    if (name == "position") {
      return contract::Describe(Checked(reader_->PositionOf(partition_, timeout)));
    }
    Check(ExecuteWithoutResult(name, command, timeout));
    return {};
  }

 private:
  Status ExecuteWithoutResult(const std::string& name, const Json& command, milliseconds timeout) {
    if (name == "stop") return Stop(), Status();
    if (name == "seek" && command.contains("offset"))
      return consumer_->Seek({command["topic"], 0}, StartPosition::Offset(command["offset"]));
    if (name == "seek") return consumer_->Seek({command["topic"], 0}, ParseTime(command["time"]));
    if (name == "finish") return consumer_->Finish(Kept(command)), Status();
    if (name == "commit" && command.contains("kept"))
      return consumer_->Commit(Kept(command), timeout);
    if (name == "commit") return consumer_->Commit(timeout);
    if (name == "close") return consumer_->Close(timeout);
    if (name == "send") return SendAll(command["records"], PlainSender());
    if (name == "flush")
      return use_callbacks_ ? FlushByCallback(producer_) : producer_.Flush(timeout);
    if (name == "close_producer") return producer_.Close(timeout);
    if (name == "begin") return transactional_->Begin(*consumer_, timeout);
    if (name == "commit_transaction") return transactional_->Commit(timeout);
    if (name == "abort") return transactional_->Abort(timeout);
    if (name == "close_transactional") return transactional_->Close(timeout);
    if (name == "destroy_transactional") return transactional_.reset(), Status();
    throw std::invalid_argument("unknown command " + name);
  }

  static StartPosition ParseTime(const Json& time) {
    return time["appended"] ? StartPosition::AppendTime(time["ms"])
                            : StartPosition::Time(time["ms"]);
  }

  static Json Describe(const Status& status) { return contract::Describe(status); }

  Json Describe(const ReadRecord& record) const {
    Json call{{"partition", record.partition},
              {"offset", record.offset},
              {"value", record.value.value_or("").substr(0, 40)}};
    if (!detailed_) return call;
    Json headers = Json::array();
    for (const HeaderView& header : record.headers)
      headers.push_back(
          Json::array({std::string(header.key), std::string(header.value.value_or(""))}));
    call["details"] = {{"topic", std::string(record.topic)},
                       {"key", std::string(record.key.value_or(""))},
                       {"timestamp_ms", record.timestamp_ms},
                       {"headers", headers}};
    return call;
  }

  static Json Describe(const QueueDelivery& job) { return {{"value", job.message.body}}; }

  template <class Options>
  static void ReadRetryOptions(const Json& command, Options& options) {
    options.retries = command.value("retries", options.retries);
    options.backoff = Duration(command, "backoff", options.backoff);
    options.dead_letter_topic = Text(command, "dead_letter_topic");
    options.reports_outages = command.value("reports_outages", false);
  }

  LogSink Sink(const std::string& topic) {
    if (topic.empty()) return {};
    return [this, topic](LogLevel level, std::string_view message) {
      if (level != LogLevel::kError) return;
      if (consumer_) (void)consumer_->assignment();
      (void)producer_.Send({.topic = topic, .value = message});
    };
  }

  Sender PlainSender() {
    return [this](const ProducerRecord& record) {
      return transactional_ ? transactional_->Send(record) : producer_.Send(record);
    };
  }

  static Sender PlainSender(const Output& output) {
    return [output](const ProducerRecord& record) {
      return std::async(std::launch::async, [&] { return output.Send(record); }).get();
    };
  }

  Status SendWithoutProducer(const ProducerRecord& record, const std::string& how) {
    const std::string name(record.topic);
    if (how == "append") {
      Checked(ConditionalWriter::Create(client_, {name, 0})).AppendAsync({{.value = "v"}}, {}, {});
      return {};
    }
    std::function<void(Result<std::vector<Status>>)> done;
    if (how == "queue_with_callback") done = [](const Result<std::vector<Status>>&) {};
    QueueClient(client_).SendAsync({name}, {{.body = "v"}}, done);
    return {};
  }

  Sender CarelessSender(const std::string& how) {
    return [this, how](const ProducerRecord& record) {
      if (how == "callback") return producer_.Send(record, [](const DeliveryReport&) {});
      if (how == "unrelated") return unrelated_.Send(record);
      if (how == "read") return (void)producer_.SendSync(record).ok(), Status();
      if (how.starts_with("queue") || how == "append") return SendWithoutProducer(record, how);
      how == "unchecked_sync" ? (void)producer_.SendSync(record) : (void)producer_.Send(record);
      return Status();
    };
  }

  void SendAfterEachReport(const std::string& topic) {
    (void)producer_.Send({.topic = topic, .value = "more"},
                         [this, topic](const DeliveryReport&) { SendAfterEachReport(topic); });
  }

  static Status FlushByCallback(Producer& producer) {
    std::promise<Status> done;
    producer.FlushAsync([&](const Status& status) { done.set_value(status); });
    return done.get_future().get();
  }

  Result<Records> PollSource(milliseconds timeout) {
    return reader_ ? reader_->Poll(timeout) : consumer_->Poll(timeout);
  }

  void SetCallback(std::function<void(Result<Records>)> callback) {
    reader_ ? reader_->SetCallback(callback) : consumer_->SetCallback(callback);
  }

  // The flush passes through the client's thread, so a running callback has returned afterwards.
  void EndCallbacks() {
    SetCallback({});
    Producer idle = Checked(Producer::Create(client_));  // It receives no failure of the scenario.
    (void)FlushByCallback(idle);
  }

  // Reports a handler's call, and does what the scenario answers. Returns the last answer.
  Json Ask(Json call, const Sender& send) {
    const std::string name = "call " + std::to_string(++calls_);
    call.update({{"event", "call"}, {"name", name}});
    Tell(call);
    while (true) {
      Json answer = mailboxes_.Take(name);
      const std::string how = answer["how"];
      Check(SendAll(answer["send"], how.empty() ? send : CarelessSender(how)));
      if (answer["flush"]) Check(producer_.Flush(60s));
      if (answer["commit"])
        use_callbacks_ ? consumer_->CommitAsync() : Check(consumer_->Commit(60s));
      if (answer["then"] != "wait") return answer;
    }
  }

  std::vector<OwnedRecord> Kept(const Json& command) {
    const std::lock_guard lock(kept_mutex_);
    std::vector<OwnedRecord> records;
    for (const size_t index : command["kept"]) records.push_back(kept_.at(index));
    return records;
  }

  size_t Process(const Records& records) {
    if (keeps_) {
      const std::lock_guard lock(kept_mutex_);
      for (const ReadRecord& record : records) kept_.push_back(OwnedRecord::Copy(record));
    }
    for (const ReadRecord& record : records) {
      const Json answer = Ask(Describe(record), PlainSender());
      if (answer["then"] == "break") break;
      if (answer["then"] == "throw") throw std::runtime_error(Text(answer, "text"));
      if (answer["then"] != "continue" && !reader_ && !auto_commit_) consumer_->Finish(record);
    }
    return records.size();
  }

  Status Handle(const Json& call, const Sender& send) {
    Json answer;
    try {
      answer = Ask(call, send);
    } catch (const Failed& failed) {
      return failed.status;
    }
    const std::string then = answer["then"], text = answer["text"];
    if (then == "throw") throw std::runtime_error(text);
    if (then == "throw_permanent") throw PermanentError(text);
    if (then == "throw_outage") throw OutageError(text);
    if (then == "fail_outage") return Outage(text);
    if (then == "fail") return HandlerFailure(text);
    if (then == "fail_permanent") return PermanentFailure(text);
    return {};
  }

  const bool use_callbacks_;
  bool detailed_ = false;
  bool keeps_ = false;
  bool auto_commit_ = false;
  std::mutex kept_mutex_;
  std::vector<OwnedRecord> kept_;
  Mailboxes& mailboxes_;
  std::atomic<bool> stopped_ = false;
  sem_t stop_event_{};  // Unlike a condition variable, it may be set in a signal handler.
  std::atomic<int> calls_ = 0;
  Client client_;
  Producer producer_;
  Producer unrelated_ = Checked(Producer::Create(client_, {.holds_commits = false}));
  std::optional<Consumer> consumer_;
  std::optional<Reader> reader_;
  TopicPartition partition_;  // of the reader
  ReadingCommands reading_;
  std::optional<QueueConsumer> worker_;
  std::optional<TransactionalProducer> transactional_;
  std::vector<TransactionalProducer> replaced_;
};

// Executes the commands for one thread in order, until the command "exit".
void Serve(Driver& driver, Mailboxes& mailboxes, const std::string& thread) {
  for (Json command; (command = mailboxes.Take(thread))["do"] != "exit";) {
    Json reply = {{"event", "reply"}, {"id", command["id"]}};
    try {
      reply["value"] = driver.Execute(command);
    } catch (const Failed& failed) {
      reply["error"] = Describe(failed.status);
    } catch (const std::runtime_error& error) {
      reply["error"] = {{"reason", "Exception"}, {"retryable", false}, {"message", error.what()}};
    }
    Tell(reply);
  }
}

Driver* signalled_driver = nullptr;

void Main(int argc, char** argv) {
  static Mailboxes& mailboxes = *new Mailboxes;  // Detached threads use it until the process ends.
  Driver driver(argv[1] == std::string("callback"), argv[2], argc > 3 ? argv[3] : "", mailboxes);
  signalled_driver = &driver;
  std::signal(SIGTERM, [](int) { signalled_driver->Stop(); });
  std::thread([] {
    for (std::string line; std::getline(std::cin, line);) {
      const Json message = Json::parse(line);
      mailboxes.Put(message["to"], message);
    }
    std::_Exit(1);  // The scenario has gone.
  }).detach();
  std::thread([&] { Serve(driver, mailboxes, "other"); }).detach();
  Serve(driver, mailboxes, "main");
}

}  // namespace
}  // namespace varve::contract

int main(int argc, char** argv) { varve::contract::Main(argc, argv); }
