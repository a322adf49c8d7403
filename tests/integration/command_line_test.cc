// The command line against a real broker: output and exit codes.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <signal.h>

#include <algorithm>
#include <fstream>
#include <future>
#include <iterator>
#include <map>
#include <regex>
#include <sstream>

#include <nlohmann/json.hpp>

#include "common/env/reserved_port.h"
#include "tests/integration/support/run_program.h"
#include "tests/integration/support/test_broker.h"
#include "tests/integration/support/wait_until.h"

namespace varve::testing {
namespace {

using nlohmann::json;
using std::chrono::milliseconds;
using std::chrono::seconds;
using ::testing::HasSubstr;
using ::testing::Not;

class Cli : public ::testing::Test {
 protected:
  static void SetUpTestSuite() {
    broker_ = new TestBroker;
    ASSERT_TRUE(broker_->Start());
  }
  static void TearDownTestSuite() {
    broker_->StopCleanly();
    delete broker_;
  }
  static RunResult Varve(std::vector<std::string> arguments, const std::string& input = "") {
    arguments.insert(arguments.begin(), VARVE_CLI_PATH);
    return RunProgram(arguments, {.input = input,
                                  .environment = {"VARVE_SERVER=" + broker_->address()},
                                  .timeout = seconds(60)});
  }
  static void Create(const std::string& topic, int partitions) {
    const RunResult created =
        Varve({"topic", "create", topic, "--partitions", std::to_string(partitions)});
    ASSERT_EQ(created.exit_code, 0) << created;
  }
  static TestBroker* broker_;
};
TestBroker* Cli::broker_ = nullptr;

TEST_F(Cli, CreatesListsDescribesAndDeletesTopics) {
  Create("orders", 3);
  Create("events", 1);
  const RunResult list = Varve({"topic", "list"});
  EXPECT_EQ(list.exit_code, 0) << list;
  EXPECT_THAT(list.out, HasSubstr("orders"));
  EXPECT_THAT(list.out, HasSubstr("events"));
  const RunResult described = Varve({"topic", "describe", "orders", "-o", "json"});
  EXPECT_EQ(described.exit_code, 0) << described;
  const json parsed = json::parse(described.out, nullptr, false);
  ASSERT_FALSE(parsed.is_discarded()) << described;
  EXPECT_THAT(parsed.dump(), HasSubstr("orders"));

  EXPECT_EQ(Varve({"topic", "delete", "events", "--yes"}).exit_code, 0);
  EXPECT_THAT(Varve({"topic", "list"}).out, Not(HasSubstr("events")));
}

TEST_F(Cli, SaysWhatWentWrongInItsExitCode) {
  Create("taken", 1);
  const RunResult taken = Varve({"topic", "create", "taken"});
  EXPECT_EQ(taken.exit_code, 4) << taken;
  EXPECT_THAT(taken.err, HasSubstr("taken"));
  const RunResult unknown = Varve({"topic", "describe", "nowhere"});
  EXPECT_EQ(unknown.exit_code, 3) << unknown;
  EXPECT_THAT(unknown.err, HasSubstr("nowhere"));
  EXPECT_EQ(Varve({"consume", "nowhere", "-e"}).exit_code, 3);
  EXPECT_EQ(Varve({"topic", "create", "a/b"}).exit_code, 2);
  EXPECT_EQ(Varve({"topic", "frobnicate"}).exit_code, 2);
  EXPECT_EQ(Varve({"consume"}).exit_code, 2);
  const ReservedPort nobody = ReservedPort::Take().value();
  const RunResult alone = Varve({"topic", "list", "--server", nobody.address()});
  EXPECT_EQ(alone.exit_code, 6) << alone;
}

TEST_F(Cli, ListsTheClusterBehindEachAddress) {
  const ReservedPort port = ReservedPort::Take().value();
  const std::string nobody = port.address();
  const RunResult both =
      Varve({"cluster", "list", "-o", "json", "--server", broker_->address() + "," + nobody});
  EXPECT_EQ(both.exit_code, 0) << both;
  const json rows = json::parse(both.out, nullptr, false);
  ASSERT_EQ(rows.size(), 2u) << both;
  EXPECT_EQ(rows[0]["server"], broker_->address());
  EXPECT_EQ(rows[0]["broker_count"], 1) << both;
  EXPECT_EQ(rows[1]["server"], nobody);
  EXPECT_EQ(rows[1]["answered"], false);
  EXPECT_EQ(Varve({"cluster", "list", "--server", nobody}).exit_code, 6);
}

TEST_F(Cli, ProducesFromInputAndFileAndConsumes) {
  Create("lines", 1);
  const RunResult produced = Varve({"produce", "lines"}, "one\ntwo\nthree\n");
  EXPECT_EQ(produced.exit_code, 0) << produced;
  const std::string file = broker_->directory().File("lines");
  std::string text;
  for (int i = 0; i < 5'000; ++i) text += "line " + std::to_string(i) + "\n";
  std::ofstream(file) << text;
  EXPECT_EQ(Varve({"produce", "lines", "--file", file}).exit_code, 0);
  EXPECT_EQ(Varve({"produce", "lines", "--key-separator", "=", "-H", "trace=7"}, "k=v\n").exit_code,
            0);

  const RunResult all = Varve({"consume", "lines", "-e"});
  EXPECT_EQ(all.exit_code, 0) << all.err;
  EXPECT_EQ(all.out, "one\ntwo\nthree\n" + text + "v\n");
  EXPECT_EQ(Varve({"consume", "lines", "-n", "2", "-f", "%p:%o=%v\\n"}).out, "0:0=one\n0:1=two\n");
  const RunResult lines = Varve({"consume", "lines", "--from", "5003", "-e", "-o", "jsonl"});
  const json record = json::parse(lines.out, nullptr, false);
  ASSERT_TRUE(record.is_object()) << lines;
  EXPECT_EQ(record["offset"], 5003);
  EXPECT_EQ(record["key"], "k");
  EXPECT_EQ(record["value"], "v");
}

TEST_F(Cli, AGroupGoesOnWhereItWasAndWhereItIsReset) {
  Create("shared", 2);
  std::string lines;
  for (int i = 0; i < 100; ++i) lines += "line " + std::to_string(i) + "\n";
  EXPECT_EQ(Varve({"produce", "shared", "--partition", "0"}, lines).exit_code, 0);
  EXPECT_EQ(Varve({"produce", "shared", "--partition", "1"}, lines).exit_code, 0);
  const std::vector<std::string> consume = {"consume", "shared", "-g", "readers", "-e"};
  const auto count = [&] {
    const RunResult run = Varve(consume);
    EXPECT_EQ(run.exit_code, 0) << run;
    return std::count(run.out.begin(), run.out.end(), '\n');
  };
  EXPECT_EQ(count(), 200);
  EXPECT_EQ(count(), 0);
  EXPECT_EQ(Varve({"consume", "misspelt", "-g", "readers", "-e"}).exit_code,
            Varve({"consume", "misspelt", "-e"}).exit_code);
  EXPECT_EQ(Varve({"produce", "shared", "--partition", "1"}, "more\n").exit_code, 0);
  const json lag =
      json::parse(Varve({"group", "lag", "readers", "-o", "json"}).out, nullptr, false);
  ASSERT_EQ(lag.size(), 2u) << lag;
  EXPECT_EQ(lag[0]["committed"], 100);
  EXPECT_EQ(lag[0]["lag_records"], 0);
  EXPECT_EQ(lag[1]["lag_records"], 1);

  const std::vector<std::string> reset = {"group", "reset", "readers", "--topic", "shared"};
  const auto with = [&reset](std::vector<std::string> more) {
    more.insert(more.begin(), reset.begin(), reset.end());
    return Varve(more);
  };
  const RunResult dry = with({"--to", "start", "--dry-run"});
  EXPECT_EQ(dry.exit_code, 0) << dry;
  const RunResult back = with({"--shift", "-10", "--partition", "0", "-o", "json"});
  EXPECT_EQ(json::parse(back.out, nullptr, false)[0]["offset"], 90) << back;
  EXPECT_EQ(with({}).exit_code, 2) << "where to?";
  EXPECT_EQ(count(), 11);

  EXPECT_THAT(Varve({"group", "list"}).out, HasSubstr("readers  empty"));
  EXPECT_EQ(Varve({"group", "delete", "readers"}).exit_code, 2) << "nobody confirms it";
  EXPECT_EQ(Varve({"group", "delete", "readers", "--yes"}).exit_code, 0);
  EXPECT_EQ(Varve({"group", "describe", "readers"}).exit_code, 3);
}

TEST_F(Cli, AGroupIsResetToAnyPosition) {
  Create("places", 1);
  EXPECT_EQ(Varve({"produce", "places"}, "zero\none\n").exit_code, 0);
  EXPECT_EQ(Varve({"produce", "places"}, "two\n").exit_code, 0);
  const RunResult newest = Varve({"consume", "places", "--from", "2", "-e", "-o", "jsonl"});
  const json record = json::parse(newest.out, nullptr, false);
  ASSERT_TRUE(record.is_object()) << newest;
  EXPECT_EQ(Varve({"consume", "places", "-g", "seekers", "-e"}).exit_code, 0);

  // The other records got their timestamps from an earlier command.
  const std::pair<std::string, int> cases[] = {
      {"start", 0}, {"end", 3}, {"1", 1}, {"@" + record["timestamp_ms"].dump(), 2}};
  for (const auto& [to, offset] : cases) {
    const RunResult reset = Varve(
        {"group", "reset", "seekers", "--topic", "places", "--to", to, "--yes", "-o", "json"});
    const json results = json::parse(reset.out, nullptr, false);
    ASSERT_EQ(results.size(), 1u) << to << ": " << reset;
    EXPECT_EQ(results[0]["offset"], offset) << to << ": " << reset;
  }
}

TEST_F(Cli, TheLagIsShownAgainAndAgainUntilItIsInterrupted) {
  Create("watched", 1);
  const std::vector<std::string> consume = {"consume", "watched", "-g", "watchers", "-e"};
  EXPECT_EQ(Varve({"produce", "watched"}, "one\n").exit_code, 0);
  EXPECT_EQ(Varve(consume).exit_code, 0);
  EXPECT_EQ(Varve({"produce", "watched"}, "two\nthree\n").exit_code, 0);

  // The command takes over the shell's process, whose number comes first.
  const std::string shown = broker_->directory().File("lag");
  const std::string script = "exec > " + shown +
                             "; echo $$; exec " VARVE_CLI_PATH
                             " group lag watchers --watch --server " +
                             broker_->address();
  std::future<RunResult> watch = std::async(std::launch::async, [&script] {
    return RunProgram({"/bin/sh", "-c", script}, {.timeout = seconds(60)});
  });
  const auto text = [&shown] {
    std::ifstream file(shown);
    return std::string(std::istreambuf_iterator<char>(file), {});
  };
  const auto shows = [&](int committed, int lag) {
    const std::regex row("watched +0 +" + std::to_string(committed) + " +" + std::to_string(lag) +
                         " ");
    return WaitUntil([&] { return std::regex_search(text(), row); }, seconds(30));
  };
  EXPECT_TRUE(shows(1, 2)) << text();
  EXPECT_EQ(Varve(consume).exit_code, 0);
  EXPECT_TRUE(shows(3, 0)) << text();
  const int process = std::atoi(text().c_str());
  ASSERT_GT(process, 0);
  EXPECT_EQ(kill(process, SIGINT), 0);
  const RunResult end = watch.get();
  EXPECT_EQ(end.exit_code, 0) << end;
}

TEST_F(Cli, RecordsAreConsumedAgainWhenAskedFor) {
  Create("again", 1);
  std::string lines;
  for (int i = 0; i < 500; ++i) lines += "line " + std::to_string(i) + "\n";
  EXPECT_EQ(Varve({"produce", "again"}, lines).exit_code, 0);
  const RunResult run = Varve({"consume", "again", "-g", "g", "-e", "--redeliver", "0.05"});
  EXPECT_EQ(run.exit_code, 0) << run;
  std::map<std::string, int> seen;
  std::istringstream printed(run.out);
  for (std::string line; std::getline(printed, line);) ++seen[line];
  EXPECT_EQ(seen.size(), 500u);
  EXPECT_GT(seen["line 0"], 1);
  const json lag = json::parse(Varve({"group", "lag", "g", "-o", "json"}).out, nullptr, false);
  EXPECT_EQ(lag[0]["committed"], 500) << lag;
}

TEST_F(Cli, MeasuresAndReportsAsJson) {
  const RunResult run = Varve({"perf", "produce", "--size", "1KiB", "--records", "5000",
                               "--partitions", "4", "-o", "json"});
  EXPECT_EQ(run.exit_code, 0) << run;
  const json report = json::parse(run.out, nullptr, false);
  ASSERT_TRUE(report.is_object()) << run;
  EXPECT_THAT(report.dump(), HasSubstr("5000"));
  // The topic made for the run is gone.
  EXPECT_THAT(Varve({"topic", "list"}).out, Not(HasSubstr("perf")));
}

TEST_F(Cli, JsonLinesAreReadBackAsTheyWereWritten) {
  Create("copy", 2);
  const std::string lines =
      R"({"topic":"copy","partition":1,"offset":0,"timestamp_ms":5,"key_base64":"/wA=","value":"a\n",)"
      R"("headers":[{"key":"h","value_base64":"/g=="},{"key":"h","value":null}]})"
      "\n"
      R"({"topic":"copy","partition":1,"offset":1,"timestamp_ms":0,"key":"","value":null,"headers":[]})"
      "\n";
  const RunResult sent =
      Varve({"produce", "copy", "--records", "jsonl", "--keep-partitions"}, lines);
  ASSERT_EQ(sent.exit_code, 0) << sent;
  EXPECT_EQ(Varve({"consume", "copy", "-e", "-o", "jsonl"}).out, lines);
  const RunResult bad = Varve({"produce", "copy", "--records", "jsonl"}, "\n{\n");
  EXPECT_EQ(bad.exit_code, 2) << bad;
  EXPECT_THAT(bad.err, HasSubstr("line 2: "));
}

TEST_F(Cli, AWindowsFileDeletesItsKeysAndALineWithoutAKeyIsNamed) {
  ASSERT_EQ(Varve({"topic", "create", "keyed", "--set", "cleanup.policy=compact"}).exit_code, 0);
  const std::vector<std::string> produce = {"produce", "keyed", "--key-separator", ":",
                                            "--tombstones"};
  EXPECT_EQ(Varve(produce, "\ufeffanna:1\r\nanna:\r\n\r\n").exit_code, 0);
  const RunResult keyless = Varve(produce, "berta:22\nnobody\n");
  EXPECT_EQ(keyless.exit_code, 8) << keyless;
  EXPECT_THAT(keyless.err, HasSubstr("line 2: the record has no key"));
  EXPECT_EQ(Varve({"consume", "keyed", "-e", "-f", "%k %V,"}).out, "anna 1,anna -1,berta 2,");
}

TEST_F(Cli, TheLastRecordsAreCountedWithoutMarkersAndAbortedRecords) {
  Create("tail", 1);
  ASSERT_EQ(Varve({"produce", "tail", "a", "b", "c", "--transactional-id", "tail"}).exit_code, 0);
  ASSERT_EQ(Varve({"produce", "tail", "x", "--transactional-id", "tail", "--abort"}).exit_code, 0);
  EXPECT_EQ(Varve({"consume", "tail", "-e", "--from", "-2"}).out, "b\nc\n");
  EXPECT_EQ(Varve({"consume", "tail", "-e", "--from", "-2", "--isolation", "uncommitted"}).out,
            "c\nx\n");
  for (int run = 0; run < 5; ++run) {
    const RunResult outside = Varve({"consume", "tail", "-e", "--from", "99"});
    EXPECT_EQ(outside.exit_code, 1) << outside;
    EXPECT_THAT(outside.err, HasSubstr("offset 99 is outside the log"));
  }
}

TEST_F(Cli, AGroupBehindTheLogStartReportsItOnceAndContinues) {
  Create("trimmed", 1);
  const std::vector<std::string> member = {"consume", "trimmed", "-e", "-g", "behind"};
  ASSERT_EQ(Varve(member).exit_code, 0);
  ASSERT_EQ(Varve({"produce", "trimmed", "a", "b", "c"}).exit_code, 0);
  ASSERT_EQ(Varve({"topic", "trim", "trimmed", "--before", "2", "--yes"}).exit_code, 0);
  const RunResult first = Varve(member);
  EXPECT_EQ(first.out, "c\n");
  EXPECT_EQ(first.exit_code, 8) << first;
  ASSERT_EQ(Varve({"produce", "trimmed", "d"}).exit_code, 0);
  ASSERT_EQ(Varve({"topic", "trim", "trimmed", "--all", "--yes"}).exit_code, 0);
  EXPECT_EQ(Varve(member).exit_code, 1) << "nothing is left to print";
  EXPECT_EQ(Varve(member).exit_code, 0);
  const RunResult reset =
      Varve({"group", "reset", "behind", "--topic", "trimmed", "--to", "1714564800000"});
  EXPECT_THAT(reset.err, HasSubstr("was moved to 4; for a time, write @"));
}

TEST_F(Cli, TrimNamesItsPartitionsAndHasADryRun) {
  Create("cut", 3);
  for (const char* partition : {"0", "1"})
    ASSERT_EQ(Varve({"produce", "cut", "a", "b", "-p", partition}).exit_code, 0);
  EXPECT_EQ(Varve({"topic", "trim", "cut", "--before=-1", "--yes"}).exit_code, 2);
  EXPECT_EQ(Varve({"topic", "trim", "cut", "--before=-1", "--all", "--yes"}).exit_code, 2);
  const RunResult dry = Varve({"topic", "trim", "cut", "--all", "--all-partitions", "--dry-run"});
  EXPECT_THAT(dry.err, HasSubstr("partition 1: offsets 0 to 1 would be deleted"));
  const RunResult one = Varve({"topic", "trim", "cut", "--all", "--yes"});
  EXPECT_EQ(one.out, "log start 2\n");
  EXPECT_THAT(one.err, HasSubstr("partition 0 of topic \"cut\" was trimmed; the other 2"));
  EXPECT_EQ(Varve({"consume", "cut", "-e"}).out, "a\nb\n");
  EXPECT_EQ(Varve({"topic", "trim", "cut", "--all", "--all-partitions", "--yes"}).out, dry.out);
  EXPECT_EQ(Varve({"consume", "cut", "-e"}).out, "");
}

TEST_F(Cli, ConsumeEndsWhenItsPipeIsClosed) {
  Create("piped", 1);
  ASSERT_EQ(Varve({"produce", "piped", "a"}).exit_code, 0);
  const RunResult piped = RunProgram({"/bin/sh", "-c", R"("$0" consume piped -s "$1" | head -1)",
                                      VARVE_CLI_PATH, broker_->address()});
  EXPECT_EQ(piped.exit_code, 0) << piped;
  EXPECT_EQ(piped.out, "a\n");
}

TEST_F(Cli, NamesArePrintedAsText) {
  Create("named", 1);
  const std::string name = "a\x1b[31m\nb\u202e";
  ASSERT_EQ(Varve({"consume", "named", "-e", "-g", name}).exit_code, 0);
  ASSERT_EQ(Varve({"produce", "named", "v", "--transactional-id", name}).exit_code, 0);
  for (const std::vector<std::string>& command :
       std::vector<std::vector<std::string>>{{"group", "list"},
                                             {"group", "list", "-o", "json"},
                                             {"group", "describe", name},
                                             {"group", "describe", name + "x"},
                                             {"group", "delete", name, "--dry-run"},
                                             {"txn", "list"},
                                             {"txn", "describe", name}}) {
    const RunResult run = Varve(command);
    EXPECT_THAT(run.out + run.err, HasSubstr(R"([31m\nb\u202e)")) << command[1];
    EXPECT_THAT(run.out + run.err, Not(HasSubstr("\x1b")));
  }
}

TEST_F(Cli, ProduceSaysThatItCannotConnect) {
  const auto port = ReservedPort::Take();
  ASSERT_TRUE(port.ok());
  const RunResult run = Varve({"produce", "t", "x", "--timeout", "300ms", "-s", port->address()});
  EXPECT_EQ(run.exit_code, 6) << run;
  EXPECT_THAT(run.err, HasSubstr("cannot connect to broker " + port->address()));
}

}  // namespace
}  // namespace varve::testing
