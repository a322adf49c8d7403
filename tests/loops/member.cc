// A service on libvarve's loops. workload.py describes its records and its journal.
//   varve_loop_member SERVERS run|transform|queue|poll INPUT NAME JOURNAL steady|restarting
//
// A steady member runs one loop until SIGTERM. A restarting one runs two at a time, and other
// threads end and replace them again and again. The handlers share only relaxed atomics, because a
// lock would order their threads and hide the library's races from ThreadSanitizer.
#include <fcntl.h>
#include <unistd.h>
#include <varve/varve.h>

#include <array>
#include <atomic>
#include <csignal>
#include <cstdlib>
#include <filesystem>
#include <iostream>
#include <sstream>
#include <thread>

namespace {

using namespace std::chrono_literals;
using varve::Status;
using Sender = std::function<Status(const varve::ProducerRecord&)>;

constexpr int kMostRecords = 1'000'000;
constexpr int kKeys = 100;
constexpr int kHandlers = 8;
constexpr int kRetries = 2;
constexpr auto kBackoff = 20ms;
// Only the first call for a record counts. A stop leaves a failed record to the next owner, so
// restarts that repetitions kept up would never let it use up its retries.
constexpr int kCallsUntilRestart = 60;
constexpr auto kRelaxed = std::memory_order_relaxed;

std::atomic<bool> terminated;
std::atomic<varve::Consumer*> steady_consumer;
std::array<std::atomic<bool>, kMostRecords> has_failed;
std::array<std::atomic<bool>, kMostRecords> has_started;

void Require(const Status& status) {
  if (status.ok()) return;
  std::cerr << "the member fails: " << status << "\n";
  std::_Exit(1);
}

template <class T>
T Required(varve::Result<T> result) {
  Require(result.status());
  return *std::move(result);
}

struct Arguments {
  std::string servers, loop, input, name, journal;
  bool restarting = false;
};

// How another thread ends a loop. With kStopInHandler, a handler does.
enum class Ending { kStop, kClose, kStopInHandler, kStopScope, kCount };

// One consumer, from its creation to its end.
class Session {
 public:
  Session(const Arguments& arguments, const varve::Client& client, varve::Producer& producer,
          int journal, Ending ending)
      : arguments_(arguments),
        client_(client),
        producer_(producer),
        journal_(journal),
        ending_(ending) {}

  void Serve(const std::string& transactional_id) {
    if (arguments_.loop == "queue") {
      worker_.emplace(Required(varve::QueueConsumer::Create(
          client_, {.queue = arguments_.input, .prefetch = 2 * kHandlers})));
    } else {
      consumer_.emplace(Required(varve::Consumer::Create(client_, GroupOptions())));
    }
    std::jthread supervisor;
    if (arguments_.restarting) {
      supervisor = std::jthread(&Session::Supervise, this);
    } else {
      steady_consumer = &consumer_.value();
      if (terminated) Stop();
    }
    const varve::StopScope scope(stop_source_.get_token());
    // A stop may follow an abort. The checks of the results show that the records came again.
    if (const Status ended = Loop(transactional_id); ended.Detail("transaction") != "aborted")
      Require(ended);
    steady_consumer = nullptr;
  }

 private:
  varve::ConsumerOptions GroupOptions() const {
    return {.group = arguments_.loop,
            .topics = {arguments_.input},
            .auto_commit = arguments_.loop != "poll",
            .auto_commit_interval = 200ms,
            .session_timeout = 10s};
  }

  Status Loop(const std::string& transactional_id) {
    const std::string dead = arguments_.loop + ".dead";
    if (arguments_.loop == "run") {
      return consumer_->Run(
          [this](const varve::ReadRecord& record) { return HandleInOrder(record, send_); },
          {.concurrency = kHandlers,
           .retries = kRetries,
           .backoff = kBackoff,
           .dead_letter_topic = dead});
    }
    if (arguments_.loop == "transform") {
      const auto handler = [this](const varve::ReadRecord& record, varve::TransformOutput& output) {
        const int64_t sum =
            std::stoll(output.state().value_or("0")) + std::stoll(std::string(*record.value));
        output.SetState(std::to_string(sum));
        Require(output.Send({.topic = "transform.sums",
                             .value = std::string(*record.value) + " " + std::to_string(sum)}));
        return HandleInOrder(record, [&](const auto& result) { return output.Send(result); });
      };
      return consumer_->Transform(transactional_id, handler,
                                  {.retries = kRetries,
                                   .backoff = kBackoff,
                                   .dead_letter_topic = dead,
                                   .state_topic = "transform.state"});
    }
    if (arguments_.loop == "queue") {
      return worker_->Run(
          [this](const varve::QueueDelivery& job) { return Handle(job.message.body, send_); },
          {.concurrency = kHandlers});
    }
    Require(consumer_->SetMaxPollRecords(5));
    {
      std::vector<std::jthread> pollers;
      pollers.reserve(kHandlers);
      for (int i = 0; i < kHandlers; ++i) pollers.emplace_back(&Session::Poll, this, i % 2 == 0);
    }
    return ending_ == Ending::kClose ? Status() : consumer_->Close(60s);
  }

  void Poll(bool commits) {
    while (!stopped_.load(kRelaxed) && !stop_source_.stop_requested()) {
      const varve::Result<varve::Records> records = consumer_->Poll(100ms);
      if (ending_ == Ending::kClose && records.status().reason() == "SHUTTING_DOWN") return;
      if (!varve::Consumer::CanContinue(records.status())) Require(records.status());
      if (!records.ok()) continue;
      for (const varve::ReadRecord& record : *records) {
        Require(Handle(*record.value, send_));
        if (!commits) consumer_->Finish(record);
      }
      // A rebalance or Close may refuse it. The test checks where the group's offsets end.
      if (commits) (void)consumer_->Commit(*records, 60s);
    }
  }

  Status HandleInOrder(const varve::ReadRecord& record, const Sender& send) {
    // The library must order the calls for a key, or ThreadSanitizer reports this counter.
    ++calls_of_key_.at(std::stoi(std::string(*record.key)));
    return Handle(*record.value, send);
  }

  Status Handle(std::string_view value, const Sender& send) {
    std::string number, key, kind;
    std::istringstream(std::string(value)) >> number >> key >> kind;
    Note("start", number);
    if (!has_started.at(std::stoi(number)).exchange(true, kRelaxed) &&
        calls_.fetch_add(1, kRelaxed) == kCallsUntilRestart && ending_ == Ending::kStopInHandler)
      Stop();
    const bool away = std::filesystem::exists(outage_file_);
    const bool fails =
        away || kind == "bad" || kind == "permanent" ||
        (kind == "flaky" && !has_failed.at(std::stoi(number)).exchange(true, kRelaxed));
    // Transform must drop the output of a failed attempt.
    if (!fails || arguments_.loop == "transform")
      Require(send({.topic = arguments_.loop + ".out", .key = key, .value = value}));
    // check-allow(sleep): the wait is the work that this handler models.
    std::this_thread::sleep_for(2ms);
    Note(away ? "away" : fails ? "fail" : "done", number);
    if (away) return varve::HandlerFailure("the database is away");
    if (!fails) return {};
    if (kind == "permanent") return varve::PermanentFailure("the order is invalid");
    if (kind == "flaky") throw std::runtime_error("the database is busy");
    return varve::HandlerFailure("the product is unknown");
  }

  void Note(const std::string& event, const std::string& number) {
    const std::string line = event + " " + number + " " + arguments_.name + "\n";
    if (write(journal_, line.data(), line.size()) < 0) std::abort();
  }

  // Uses the consumer beside its loop, and then ends that loop.
  void Supervise() {
    while (!terminated.load(kRelaxed) && calls_.load(kRelaxed) <= kCallsUntilRestart) {
      // check-allow(sleep): this sets the rate of the calls beside the loop.
      std::this_thread::sleep_for(10ms);
      if (!consumer_) continue;
      (void)consumer_->stats();
      (void)consumer_->settled();
      (void)consumer_->assignment();
    }
    if (ending_ == Ending::kStopScope) {
      stop_source_.request_stop();
    } else if (ending_ == Ending::kClose && calls_.load(kRelaxed) > 0) {  // The loop has begun.
      worker_ ? worker_->Close() : Require(consumer_->Close(60s));
    } else if (ending_ != Ending::kStopInHandler || terminated.load(kRelaxed)) {
      Stop();
    }
  }

  void Stop() {
    stopped_.store(true, kRelaxed);
    worker_ ? worker_->Stop() : consumer_->Stop();
  }

  const Arguments& arguments_;
  const varve::Client& client_;
  varve::Producer& producer_;
  const int journal_;
  const Ending ending_;
  const std::filesystem::path outage_file_ =
      std::filesystem::path(arguments_.journal).replace_filename("database.away");
  const Sender send_ = [this](const auto& record) { return producer_.Send(record); };
  std::optional<varve::Consumer> consumer_;
  std::optional<varve::QueueConsumer> worker_;
  std::stop_source stop_source_;
  std::atomic<bool> stopped_ = false;
  std::atomic<int> calls_ = 0;
  std::array<int, kKeys> calls_of_key_ = {};
};

}  // namespace

int main(int argc, char** argv) {
  if (argc != 7) return 2;
  const Arguments arguments{argv[1], argv[2], argv[3],
                            argv[4], argv[5], argv[6] == std::string("restarting")};
  std::signal(SIGTERM, [](int) {
    terminated = true;
    if (varve::Consumer* consumer = steady_consumer) consumer->Stop();
  });
  // The library calls the sink one call at a time, so its counter needs no lock.
  const auto log = [lines = 0](varve::LogLevel, std::string_view message) mutable {
    std::cerr << std::to_string(++lines) + ": " + std::string(message) + "\n";
  };
  const auto client = Required(varve::Client::Create({.bootstrap = {argv[1]}, .log = log}));
  auto producer = Required(varve::Producer::Create(client));
  const int journal = open(arguments.journal.c_str(), O_WRONLY | O_APPEND);
  const auto serve = [&](int lane) {
    for (int round = lane; !terminated.load(kRelaxed); ++round) {
      const int ending = arguments.restarting ? round % static_cast<int>(Ending::kCount) : 0;
      Session(arguments, client, producer, journal, static_cast<Ending>(ending))
          .Serve(arguments.name + "-" + std::to_string(lane));
    }
  };
  std::jthread second;
  if (arguments.restarting) second = std::jthread(serve, 2);
  serve(0);
  if (second.joinable()) second.join();
  Require(producer.Close(60s));
}
