// Consumer::Run for the row consumer-run, with the arguments and the output of python_run_load.py.
//
//   run_load ADDRESS TOPIC GROUP CONCURRENCY BAD_EVERY RECORDS SECONDS
#include <varve/varve.h>

#include <chrono>
#include <ctime>
#include <iostream>
#include <mutex>
#include <string>
#include <thread>

namespace {

using Clock = std::chrono::steady_clock;
constexpr std::chrono::milliseconds kWait{20};

// Counts successes from the start of the first handler until either limit is reached. Thread-safe.
class Meter {
 public:
  Meter(int records, double seconds) : most_records_(records), most_seconds_(seconds) {}

  void Begin() {
    std::call_once(begun_, [this] { began_ = Clock::now(); });
  }

  // Returns whether the measurement is over.
  bool End() {
    const std::lock_guard lock(mutex_);
    if (over_) return true;
    const double seconds = std::chrono::duration<double>(Clock::now() - began_).count();
    over_ = ++records_ == most_records_ || seconds >= most_seconds_;
    if (over_) {
      const double cpu = static_cast<double>(std::clock()) / CLOCKS_PER_SEC;
      std::cout << records_ << " " << seconds << " " << cpu - cpu_before_ << "\n";
    }
    return over_;
  }

 private:
  const int most_records_;
  const double most_seconds_;
  const double cpu_before_ = static_cast<double>(std::clock()) / CLOCKS_PER_SEC;
  std::once_flag begun_;
  Clock::time_point began_;
  std::mutex mutex_;
  int records_ = 0;
  bool over_ = false;
};

varve::Status Measure(char** argv) {
  const auto client = varve::Client::Create({.bootstrap = {argv[1]}});
  if (!client.ok()) return client.status();
  Meter meter(std::stoi(argv[6]), std::stod(argv[7]));
  auto consumer = varve::Consumer::Create(*client, {.group = argv[3], .topics = {argv[2]}});
  if (!consumer.ok()) return consumer.status();
  const int bad_every = std::stoi(argv[5]);
  const auto handle = [&](const varve::ReadRecord& record) {
    meter.Begin();
    // check-allow(sleep): the wait is the work that this handler models.
    std::this_thread::sleep_for(kWait);
    if (bad_every > 0 && record.offset % bad_every == bad_every / 2)
      return varve::HandlerFailure("the product is unknown");
    if (meter.End()) consumer->Stop();
    return varve::Status();
  };
  return consumer->Run(handle, {.concurrency = std::stoi(argv[4]),
                                .dead_letter_topic = "failed",
                                .stop_timeout = std::chrono::milliseconds(0)});
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 8) {
    std::cerr << "usage: run_load ADDRESS TOPIC GROUP CONCURRENCY BAD_EVERY RECORDS SECONDS\n";
    return 2;
  }
  const varve::Status status = Measure(argv);
  if (!status.ok()) std::cerr << status << "\n";
  return status.ok() ? 0 : 1;
}
