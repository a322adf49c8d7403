// What the programs stack_*_load share. Their arguments are MODE NAME=VALUE...
//
//   to        the brokers' addresses
//   ca        a file of certificate authorities, which turns TLS on
//   user, password
//   records   The load ends after so many records or messages,
//   ms        or after so many milliseconds.
//   size      the bytes of a value
//   json      With 1, values are JSON objects instead of random bytes.
//
// A program prints "begin" when the measured work starts, and a JSON object when it has ended. It
// exits with 1 if anything fails.
#pragma once

#include <algorithm>
#include <charconv>
#include <chrono>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <ctime>
#include <map>
#include <random>
#include <string>
#include <string_view>
#include <vector>

namespace varve::bench {

[[noreturn]] inline void Fail(const std::string& why) {
  std::fprintf(stderr, "%s\n", why.c_str());
  std::_Exit(1);
}

// The arguments after the mode.
class Arguments {
 public:
  Arguments(char** begin, char** end) {
    for (const std::string& word : std::vector<std::string>(begin, end)) {
      const size_t equals = word.find('=');
      if (equals == std::string::npos) Fail("expected NAME=VALUE, not '" + word + "'");
      values_[word.substr(0, equals)] = word.substr(equals + 1);
    }
  }

  const std::map<std::string, std::string>& all() const { return values_; }

  std::string Text(const std::string& name) const {
    const auto found = values_.find(name);
    return found == values_.end() ? "" : found->second;
  }

  int64_t Number(const std::string& name, int64_t absent) const {
    const std::string text = Text(name);
    if (text.empty()) return absent;
    int64_t number = 0;
    const char* end = text.data() + text.size();
    if (std::from_chars(text.data(), end, number).ptr != end || number < 0)
      Fail(name + " must be a whole number, not '" + text + "'");
    return number;
  }

 private:
  std::map<std::string, std::string> values_;
};

// Counts records until either limit is reached. The clock starts with the first record, so that it
// leaves out connecting and joining a group. Only one thread at a time may use it.
class Meter {
 public:
  using Clock = std::chrono::steady_clock;

  explicit Meter(const Arguments& arguments)
      : most_records_(arguments.Number("records", INT64_MAX)),
        most_time_(arguments.Number("ms", 120'000)) {}

  bool going() const { return going_; }
  int64_t records() const { return records_; }

  void Count() {
    if (records_ == 0) {
      std::puts("begin");
      std::fflush(stdout);
      began_ = Clock::now();
      cpu_before_ = std::clock();
    }
    ++records_;
    // Reading the clock for every record would cost the fastest loads a fifth of their time.
    if (records_ >= most_records_ || (records_ % 64 == 0 && Clock::now() - began_ >= most_time_))
      going_ = false;
  }

  // Ends the program without closing its clients, which is no part of any figure.
  [[noreturn]] void Report() const {
    std::printf("{\"records\": %s, \"seconds\": %.6f, \"cpu_seconds\": %.6f}\n",
                std::to_string(records_).c_str(),
                std::chrono::duration<double>(Clock::now() - began_).count(),
                static_cast<double>(std::clock() - cpu_before_) / CLOCKS_PER_SEC);
    std::fflush(stdout);
    std::_Exit(0);
  }

 private:
  const int64_t most_records_;
  const std::chrono::milliseconds most_time_;
  int64_t records_ = 0;
  bool going_ = true;
  Clock::time_point began_;
  std::clock_t cpu_before_ = 0;
};

// The keys and values of a load, by the number of the record.
class Payloads {
 public:
  explicit Payloads(const Arguments& arguments) {
    const auto size = static_cast<size_t>(std::max<int64_t>(arguments.Number("size", 100), 16));
    std::mt19937_64 random(1);
    values_.resize(std::clamp<size_t>(kDistinctBytes / size, 4, 8192));
    for (std::string& value : values_) {
      if (arguments.Number("json", 0) != 0) value = JsonObject(size, random);
      while (value.size() < size) value += static_cast<char>(random());
    }
  }

  static std::string Key(int64_t number) { return std::to_string(number % 1'000'000); }
  const std::string& Value(int64_t number) const {
    return values_[static_cast<size_t>(number) % values_.size()];
  }

 private:
  static constexpr size_t kDistinctBytes = 4 << 20;

  // Short texts and numbers in turn, and a last text that fills the size.
  static std::string JsonObject(size_t size, std::mt19937_64& random) {
    std::string text = "{";
    for (int field = 0; text.size() + 44 < size; ++field) {
      const std::string number = std::to_string(random() % 100'000);
      text += "\"field" + std::to_string(field) + "\":";
      text += field % 2 == 0 ? "\"state-" + number + "\"," : number + ",";
    }
    text += R"("note":")";
    text.resize(size - 2, 'x');
    return text + "\"}";
  }

  std::vector<std::string> values_;
};

using Mode = void (*)(const Arguments&, Meter&);

inline int RunMode(int argc, char** argv, const std::map<std::string_view, Mode>& modes) {
  if (argc < 2 || !modes.contains(argv[1])) {
    std::string usage = "expected MODE NAME=VALUE..., with one of these modes:";
    for (const auto& [name, mode] : modes) usage.append(" ").append(name);
    Fail(usage);
  }
  const Arguments arguments(argv + 2, argv + argc);
  Meter meter(arguments);
  modes.at(argv[1])(arguments, meter);
  Fail("the load has ended without a report");
}

}  // namespace varve::bench
