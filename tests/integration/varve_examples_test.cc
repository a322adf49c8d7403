// The examples of the client library, against a real broker.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <fstream>

#include "tests/integration/support/run_program.h"
#include "tests/integration/support/test_broker.h"
#include "varve/varve.h"

namespace varve::testing {
namespace {

using ::testing::AllOf;
using ::testing::AnyOf;
using ::testing::ContainsRegex;
using ::testing::HasSubstr;
using ::testing::Not;

void CreateWithThreeRecords(TestBroker& broker, const std::string& topic) {
  Admin admin(*Client::Create({.bootstrap = {broker.address()}}));
  ASSERT_TRUE(admin.CreateTopic({.name = topic, .partitions = 1}).ok());
  const RunResult produce = RunProgram({VARVE_EXAMPLE_PRODUCE, broker.address(), topic},
                                       {.input = "key-0=value 0\nkey-1=value 1\nkey-2=value 2\n"});
  ASSERT_EQ(produce.exit_code, 0) << produce;
}

// In the file of the example, whatever comes again, and however it ended before.
void ExpectEachLineOnce(TestBroker& broker, const std::string& topic) {
  const std::string copied = broker.directory().File("copied");
  std::ofstream(copied) << "0 0 value 0\n0 1 val";
  const RunResult once =
      RunProgram({VARVE_EXAMPLE_ONCE, broker.address(), "copying", topic, copied});
  EXPECT_EQ(once.exit_code, 0) << once;
  EXPECT_THAT(once.out, HasSubstr("502 records, "));
  EXPECT_THAT(once.out, Not(HasSubstr(" 1 delivered again"))) << "nothing but the first one";
  std::ifstream lines_back(copied);
  int64_t offset = 0;
  for (std::string line; std::getline(lines_back, line); ++offset)
    EXPECT_TRUE(line.starts_with("0 " + std::to_string(offset) + " value")) << line;
  EXPECT_EQ(offset, 503);
}

// The offsets of the new records are all below the one in the file.
void ExpectRefusalOfAnotherHistory(TestBroker& broker, const std::string& topic) {
  ASSERT_TRUE(Admin(*Client::Create({.bootstrap = {broker.address()}})).DeleteTopic(topic).ok());
  CreateWithThreeRecords(broker, topic);
  const RunResult once = RunProgram(
      {VARVE_EXAMPLE_ONCE, broker.address(), "copying", topic, broker.directory().File("copied")});
  EXPECT_EQ(once.exit_code, 1) << once;
  EXPECT_THAT(once.err, HasSubstr("does not match the topic"));
}

TEST(Examples, DoWhatTheySay) {
  TestBroker broker;
  ASSERT_TRUE(broker.Start());
  const RunResult admin = RunProgram({VARVE_EXAMPLE_ADMIN, broker.address(), "shown"});
  EXPECT_EQ(admin.exit_code, 0) << admin;
  EXPECT_THAT(admin.out, HasSubstr("created shown with 4 partitions"));
  EXPECT_THAT(admin.out, HasSubstr("deleted shown"));

  const std::string topic = "lines";
  CreateWithThreeRecords(broker, topic);
  std::string lines;
  for (int i = 0; i < 500; ++i)
    lines += "key-" + std::to_string(i) + "=value-" + std::to_string(i) + "\n";
  const RunResult produce =
      RunProgram({VARVE_EXAMPLE_PRODUCE, broker.address(), topic}, {.input = lines});
  EXPECT_EQ(produce.exit_code, 0) << produce;
  EXPECT_THAT(produce.out, HasSubstr("500 records are durable"));
  const RunResult read = RunProgram({VARVE_EXAMPLE_READ, broker.address(), topic});
  EXPECT_EQ(read.exit_code, 0) << read;
  EXPECT_THAT(read.out, HasSubstr("503 records"));
  EXPECT_THAT(read.out, HasSubstr("key-0=value-0"));
  EXPECT_THAT(read.out, HasSubstr("0:502 key-499=value-499"));

  // A group goes on where it was.
  for (const std::string records : {"503 records", "0 records"}) {
    const RunResult group =
        RunProgram({VARVE_EXAMPLE_GROUP, broker.address(), "readers", topic, "3"});
    EXPECT_EQ(group.exit_code, 0) << group;
    EXPECT_THAT(group.out, HasSubstr("reading 0"));
    EXPECT_THAT(group.out, HasSubstr("\n" + records));
  }

  ExpectEachLineOnce(broker, topic);
  ExpectRefusalOfAnotherHistory(broker, topic);

  const RunResult missing = RunProgram({VARVE_EXAMPLE_READ, broker.address(), "nowhere"});
  EXPECT_EQ(missing.exit_code, 1) << missing;
  EXPECT_THAT(missing.err, HasSubstr("UNKNOWN_TOPIC"));
  broker.StopCleanly();
}

TEST(Examples, CarryATraceAndNameAMissingTopic) {
  TestBroker broker;
  ASSERT_TRUE(broker.Start());
  ASSERT_TRUE(Admin(*Client::Create({.bootstrap = {broker.address()}})).CreateTopic({"t"}).ok());
  const RunResult traced = RunProgram({VARVE_EXAMPLE_TRACING, broker.address(), "t"});
  ASSERT_THAT(traced.out, ContainsRegex("^send trace=[0-9a-f]{32} span=[0-9a-f]{16} OK")) << traced;
  EXPECT_THAT(traced.out, HasSubstr("receive trace=" + traced.out.substr(11, 32) +
                                    " parent=" + traced.out.substr(49, 16)));
  for (const RunResult& run :
       {RunProgram({VARVE_EXAMPLE_TRANSFORM, broker.address(), "t", "misspelt", "one"}),
        RunProgram({VARVE_EXAMPLE_GROUP, broker.address(), "g", "misspelt", "1"})}) {
    EXPECT_EQ(run.exit_code, 1) << run;
    EXPECT_THAT(run.err, HasSubstr("misspelt"));
  }
}

TEST(Examples, AbortedTransactionsAreNotSeen) {
  TestBroker broker;
  ASSERT_TRUE(broker.Start());
  const RunResult cpp = RunProgram({VARVE_EXAMPLE_TRANSACTION, broker.address(), "bookings"});
  EXPECT_EQ(cpp.exit_code, 0) << cpp;
  EXPECT_THAT(cpp.out, AnyOf("account 1 refuses 100\naccount 0: -20\naccount 1: +20\n",
                             "account 1 refuses 100\naccount 1: +20\naccount 0: -20\n"));

  // What was aborted is in the log, but only for those who ask for it.
  std::vector<std::string> read = {VARVE_EXAMPLE_READ, broker.address(), "bookings"};
  EXPECT_THAT(RunProgram(read).out, AllOf(HasSubstr("0:2 -=-20\n"), HasSubstr("1:0 -=+20\n"),
                                          HasSubstr("\n2 records\n")));
  read.emplace_back("uncommitted");
  EXPECT_THAT(RunProgram(read).out, AllOf(HasSubstr("0:0 -=-100\n"), HasSubstr("\n3 records\n")));

  // Offset 1 follows the record that was aborted, and no reader gets it: the marker.
  broker.StopCleanly();
  const RunResult log = RunProgram({VarvedPath(), "inspect", "--entries", broker.data_directory()});
  EXPECT_EQ(log.exit_code, 0) << log;
  EXPECT_THAT(log.out, ContainsRegex("\"base_offset\":1,[^\n]*\"marker\":\"abort\""));
}

}  // namespace
}  // namespace varve::testing
