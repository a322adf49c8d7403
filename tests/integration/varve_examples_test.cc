// The examples of the client library, and the Python ones without it, against a real broker.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <fstream>
#include <future>
#include <set>
#include <sstream>

#include "tests/integration/support/run_program.h"
#include "tests/integration/support/test_broker.h"
#include "tests/integration/support/wait_until.h"
#include "varve/varve.h"

namespace varve::testing {
namespace {

using std::chrono::seconds;
using ::testing::AllOf;
using ::testing::AnyOf;
using ::testing::ContainsRegex;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::Not;

constexpr seconds kPatience{30};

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

TEST(Examples, DoWhatTheySay) {
  TestBroker broker;
  ASSERT_TRUE(broker.Start());
  const RunResult admin = RunProgram({VARVE_EXAMPLE_ADMIN, broker.address(), "shown"});
  EXPECT_EQ(admin.exit_code, 0) << admin;
  EXPECT_THAT(admin.out, HasSubstr("created shown with 4 partitions"));
  EXPECT_THAT(admin.out, HasSubstr("deleted shown"));

  const std::string topic = "from-python";
  const RunResult python =
      RunProgram({"/usr/bin/python3", VARVE_EXAMPLE_PYTHON, broker.address(), topic},
                 {.timeout = seconds(60)});
  ASSERT_EQ(python.exit_code, 0) << python;

  // A member of a group reads on from what the one before has committed.
  const std::vector<std::string> member = {"/usr/bin/python3", VARVE_EXAMPLE_PYTHON_GROUP,
                                           broker.address(), topic, "python"};
  const RunResult first = RunProgram(member, {.timeout = seconds(60)});
  EXPECT_EQ(first.exit_code, 0) << first;
  EXPECT_EQ(first.out, "0/0 value 0\n0/1 value 1\n0/2 value 2\n");
  const RunResult second = RunProgram(member, {.timeout = seconds(60)});
  EXPECT_EQ(second.exit_code, 0) << second;
  EXPECT_EQ(second.out, "");

  // Appends to the topic that Python made, and reads everything back.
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

  const RunResult missing = RunProgram({VARVE_EXAMPLE_READ, broker.address(), "nowhere"});
  EXPECT_EQ(missing.exit_code, 1) << missing;
  EXPECT_THAT(missing.err, HasSubstr("UNKNOWN_TOPIC"));
  broker.StopCleanly();
}

TEST(Examples, EachRecordIsTransformedOnce) {
  TestBroker broker;
  ASSERT_TRUE(broker.Start());
  for (const std::string topic : {"words", "capitals"}) {
    const RunResult python =
        RunProgram({"/usr/bin/python3", VARVE_EXAMPLE_PYTHON, broker.address(), topic},
                   {.timeout = seconds(60)});
    ASSERT_EQ(python.exit_code, 0) << python;
  }
  for (const std::string done : {"3 records\n", "0 records\n"}) {
    const RunResult transform =
        RunProgram({VARVE_EXAMPLE_TRANSFORM, broker.address(), "words", "capitals", "one"});
    EXPECT_EQ(transform.exit_code, 0) << transform;
    EXPECT_EQ(transform.out, done);
  }
  const RunResult read = RunProgram({VARVE_EXAMPLE_READ, broker.address(), "capitals"});
  EXPECT_THAT(read.out, HasSubstr("VALUE 2"));
  EXPECT_THAT(read.out, HasSubstr("6 records"));
  broker.StopCleanly();
}

// The first partition begins with more than one reply of a fetch holds, none of it for readers.
void FillShared(const Client& client) {
  auto aborted = TransactionalProducer::Create(client, {.transactional_id = "till"});
  ASSERT_EQ(aborted->Begin(kPatience).ToString(), "OK");
  const std::string large(700'000, 'x');
  for (int i = 0; i < 3; ++i)
    ASSERT_TRUE(aborted->SendSync({.topic = "shared", .partition = 0, .value = large}).ok());
  ASSERT_EQ(aborted->Abort(kPatience).ToString(), "OK");
  auto producer = Producer::Create(client);
  for (uint32_t p = 0; p < 4; ++p) {
    const std::string value = "of " + std::to_string(p);
    ASSERT_TRUE(producer->SendSync({.topic = "shared", .partition = p, .value = value}).ok());
  }
  // The partition hears of the transaction's end a little later than its producer.
  EXPECT_TRUE(WaitUntil(
      [&client] {
        const auto ends = Admin(client).ListOffsets({{{"shared", 0}, StartPosition::End()}});
        return ends.ok() && (*ends)[0].offset == 5;
      },
      kPatience));
}

TEST(Examples, ANewGroupInPythonBeginsAtTheLogStart) {
  TestBroker broker;
  ASSERT_TRUE(broker.Start());
  const RunResult written =
      RunProgram({"/usr/bin/python3", VARVE_EXAMPLE_PYTHON, broker.address(), "trimmed"},
                 {.timeout = seconds(60)});
  ASSERT_EQ(written.exit_code, 0) << written;
  Admin admin(*Client::Create({.bootstrap = {broker.address()}}));
  ASSERT_TRUE(admin.DeleteRecords({"trimmed", 0}, 2).ok());
  const RunResult read = RunProgram(
      {"/usr/bin/python3", VARVE_EXAMPLE_PYTHON_GROUP, broker.address(), "trimmed", "python"},
      {.timeout = seconds(60)});
  EXPECT_EQ(read.exit_code, 0) << read;
  EXPECT_EQ(read.out, "0/2 value 2\n");
}

// Another member holds all partitions until both have joined, so that neither gets any at first.
TEST(Examples, MembersInPythonShareATopic) {
  TestBroker broker;
  ASSERT_TRUE(broker.Start());
  const Client client = *Client::Create({.bootstrap = {broker.address()}});
  Admin admin(client);
  ASSERT_TRUE(admin.CreateTopic({.name = "shared", .partitions = 4}).ok());
  Consumer holder = *Consumer::Create(client, {.group = "python", .topics = {"shared"}});
  ASSERT_TRUE(WaitUntil(
      [&] { return holder.Poll(seconds(0)).ok() && holder.assignment().size() == 4; }, kPatience));
  FillShared(client);

  std::future<RunResult> members[2];
  for (std::future<RunResult>& member : members)
    member = std::async(std::launch::async, [&broker] {
      return RunProgram(
          {"/usr/bin/python3", VARVE_EXAMPLE_PYTHON_GROUP, broker.address(), "shared", "python"},
          {.timeout = seconds(60)});
    });
  EXPECT_TRUE(WaitUntil(
      [&] {
        const Result<GroupDescription> group = admin.DescribeGroup("python");
        return group.ok() && group->members.size() == 3;
      },
      kPatience));
  EXPECT_EQ(holder.Close(kPatience).ToString(), "OK");
  std::multiset<std::string> printed;
  for (std::future<RunResult>& member : members) {
    const RunResult run = member.get();
    EXPECT_EQ(run.exit_code, 0) << run;
    EXPECT_EQ(std::count(run.out.begin(), run.out.end(), '\n'), 2) << run;
    std::istringstream lines(run.out);
    for (std::string line; std::getline(lines, line);) printed.insert(line);
  }
  EXPECT_THAT(printed, ElementsAre("0/4 of 0", "1/0 of 1", "2/0 of 2", "3/0 of 3"));
  broker.StopCleanly();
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

  const RunResult python = RunProgram(
      {"/usr/bin/python3", VARVE_EXAMPLE_PYTHON_TRANSACTION, broker.address(), "bookings"},
      {.timeout = seconds(60)});
  EXPECT_EQ(python.exit_code, 0) << python;
  EXPECT_EQ(python.out, "kept\n");

  // Offset 1 follows the record that was aborted, and no reader gets it: the marker.
  broker.StopCleanly();
  const RunResult log = RunProgram({VarvedPath(), "inspect", "--entries", broker.data_directory()});
  EXPECT_EQ(log.exit_code, 0) << log;
  EXPECT_THAT(log.out, ContainsRegex("\"base_offset\":1,[^\n]*\"marker\":\"abort\""));
}

}  // namespace
}  // namespace varve::testing
