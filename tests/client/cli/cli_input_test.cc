// Arguments and record files in the forms that people write them.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <CLI/CLI.hpp>

#include <algorithm>
#include <string>
#include <vector>

#include "client/cli/command_line.h"
#include "client/cli/core/position.h"
#include "client/cli/core/record_source.h"
#include "client/cli/core/tail_search.h"
#include "client/cli/records/json_record.h"

namespace varve::cli {
namespace {

using namespace std::string_literals;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using Words = std::vector<std::string>;

CommandLine::Parsed ParseWords(CommandLine& command_line, const Words& words) {
  std::vector<const char*> argv = {"varve"};
  for (const std::string& word : words) argv.push_back(word.c_str());
  return command_line.Parse(static_cast<int>(argv.size()), argv.data());
}

// The values that one option of the parsed command received.
Words ValuesOfOption(const Words& words, const std::string& option) {
  CommandLine command_line;
  const CommandLine::Parsed parsed = ParseWords(command_line, words);
  if (!parsed.run) return {parsed.error.ToString()};
  const CLI::App* app = &command_line.app();
  while (!app->get_subcommands().empty()) app = app->get_subcommands().front();
  return app->get_option(option)->as<Words>();
}

TEST(Arguments, IntegersAreDecimal) {
  EXPECT_THAT(ValuesOfOption({"topic", "create", "u", "-p", "010"}, "-p"), ElementsAre("10"));
  EXPECT_THAT(ValuesOfOption({"partition", "describe", "t", "09"}, "PARTITION"), ElementsAre("9"));
  EXPECT_THAT(ValuesOfOption({"partition", "move", "t", "0", "--to", "010,08"}, "--to"),
              ElementsAre("10", "8"));
  EXPECT_THAT(ValuesOfOption({"group", "reset", "g", "--topic", "t", "--shift", "-010"}, "--shift"),
              ElementsAre("-10"));
  EXPECT_THAT(ValuesOfOption({"perf", "commits", "--groups", "010"}, "--groups"),
              ElementsAre("10"));
}

TEST(Arguments, RepeatableOptionsLeaveTheWordsBehindThem) {
  EXPECT_THAT(ValuesOfOption({"produce", "t", "-H", "a=1", "hello"}, "VALUE"),
              ElementsAre("hello"));
  EXPECT_THAT(ValuesOfOption({"produce", "t", "-H", "a=1", "-H", "b", "--", "c=3"}, "-H"),
              ElementsAre("a=1", "b"));
  EXPECT_THAT(ValuesOfOption({"topic", "create", "--set", "a=1", "t", "u", "-q"}, "NAME"),
              ElementsAre("t", "u"));
  EXPECT_THAT(ValuesOfOption({"topic", "alter", "--unset", "a", "t", "-q"}, "NAME"),
              ElementsAre("t"));
  EXPECT_THAT(ValuesOfOption({"group", "reset", "-p", "1", "g", "--topic", "t"}, "NAME"),
              ElementsAre("g"));
  EXPECT_THAT(ValuesOfOption({"group", "reset", "g", "--topic", "t", "-p", "1", "2"}, "-p"),
              ElementsAre("1", "2"));
  EXPECT_THAT(ValuesOfOption({"topic", "alter", "t", "--set", "a=1", "b=2"}, "--set"),
              ElementsAre("a=1", "b=2"));
}

TEST(Arguments, MistakesAreNamed) {
  const std::pair<Words, const char*> cases[] = {
      {{"produce", "t", "--transactional-id", ""}, "--transactional-id: the value is empty"},
      {{"produce", "t", "--transactional-id=", "x"}, "--transactional-id: the value is empty"},
      {{"consume", "t", "-g", ""}, "--group: the value is empty"},
      {{"consume", "t", "-g", "-e"}, "the value is missing before -e"},
      {{"consume", "t", "-g", "gr\xf6sse"}, "is not UTF-8"},
      {{"txn", "describe", "gr\xf6sse"}, "is not UTF-8"},
      {{"produce", "t", "-p", ""}, "is not a whole number"},
      {{"consume", "t", "-n", "-1"}, "is negative"},
      {{"consume", "t", "-n", "99999999999999999999"}, "is too large"},
      {{"produce", "t", "-H", "a=1", "b=2"}, "put record values after --"},
      {{"topci", "list"}, R"(unknown command "topci"; the nearest is "topic")"},
      {{"-s", "a:1", "group", "descibe", "g"}, R"(the nearest is "describe")"},
  };
  for (const auto& [words, text] : cases) {
    CommandLine command_line;
    const CommandLine::Parsed parsed = ParseWords(command_line, words);
    EXPECT_EQ(parsed.exit_code, kExitUsage) << text;
    EXPECT_THAT(parsed.error.ToString(), HasSubstr(text));
  }
}

TEST(Arguments, CommonWordsWork) {
  const std::pair<Words, const char*> cases[] = {{{"version"}, "varve "},
                                                 {{"help"}, "Exit codes"},
                                                 {{"help", "topic"}, "add-partitions"},
                                                 {{"help", "topic", "trim"}, "--all-partitions"}};
  for (const auto& [words, text] : cases) {
    CommandLine command_line;
    const CommandLine::Parsed parsed = ParseWords(command_line, words);
    EXPECT_EQ(parsed.exit_code, 0) << parsed.error.ToString();
    EXPECT_THAT(parsed.out, HasSubstr(text));
  }
  CommandLine command_line;
  EXPECT_TRUE(ParseWords(command_line, {"topic", "ls"}).run);
}

TEST(Arguments, ATimeInAnotherUnitIsRefused) {
  for (const char* text : {"@1714564800", "@1714564800000000", "@1714564800000000000"})
    EXPECT_THAT(ParsePosition(text, 0).status().ToString(), HasSubstr("Write @1714564800000."));
}

TEST(Arguments, ErrorsShowNamesAsText) {
  const Status status = UsageError("a\x1b[31m\n\x7f\u202e\u009b", "");
  EXPECT_EQ(ErrorText(status), R"(error: a\x1b[31m\n\x7f\u202e\u009b)");
  EXPECT_THAT(ErrorJson(status), HasSubstr(R"("a\u001b[31m\n\u007f\u202e\u009b")"));
}

// The records, then the error if there is one. The input arrives one byte at a time.
Words RecordsOfInput(std::string input, const char* format = "lines") {
  RecordSource source(*ParseRecordCut(format), [&](char* buffer, size_t) -> Result<size_t> {
    const size_t count = input.copy(buffer, 1);
    input.erase(0, count);
    return count;
  });
  Words records;
  while (true) {
    const auto next = source.Next();
    if (!next.ok()) records.emplace_back(next.status().message());
    if (!next.ok() || !next->has_value()) return records;
    records.emplace_back(**next);
  }
}

TEST(RecordFiles, LineEndsAndByteOrderMarksAreNotPartOfARecord) {
  for (const char* input :
       {"a:1\r\na:\r\n", "a:1\ra:\r", "a:1\r\na:\r", "\ufeffa:1\na:\n", "\ufeffa:1\r\n\ufeffa:"})
    EXPECT_THAT(RecordsOfInput(input), ElementsAre("a:1", "a:")) << input;
  EXPECT_THAT(RecordsOfInput("\ufeff"), ElementsAre());
  EXPECT_THAT(RecordsOfInput("a\rb\n"), ElementsAre("a\rb"));
  EXPECT_THAT(RecordsOfInput("\xff\xfe\r\nb\r", "raw-lines"), ElementsAre("\xff\xfe\r", "b\r"));
}

TEST(RecordFiles, OtherEncodingsAreRefusedBeforeAnyRecord) {
  for (const std::string& input : {"\xff\xfek\0\n\0"s, "\xfe\xff\0k\0\n"s, "k\0:\0v\0\n\0"s})
    EXPECT_THAT(RecordsOfInput(input), ElementsAre(HasSubstr("UTF-16")));
  EXPECT_THAT(RecordsOfInput("\xff\xfe\0\0k\0\0\0"s), ElementsAre(HasSubstr("UTF-32")));
  EXPECT_THAT(RecordsOfInput("\x1f\x8b\x08z"), ElementsAre(HasSubstr("gzip")));
}

TEST(RecordFiles, AJsonLineThatIsNoRecordSaysWhy) {
  const std::pair<std::string, const char*> cases[] = {
      {"[1]", "not a JSON object"},
      {std::string(100'000, '['), "not valid JSON"},
      {R"({"value":"x"},)", "not valid JSON: unexpected ',' at byte 13"},
      {R"({"vaule":"x"})", R"(unknown field "vaule")"},
      {R"({"key":"k"})", R"(has no "value")"},
      {R"({"value":1})", "must be a string or null"},
      {R"({"value_base64":"!"})", "is not base64"},
      {R"({"value":"","value_base64":""})", "both"},
      {R"({"value":"","timestamp_ms":1.5})", "whole number"},
      {R"({"value":"","partition":4294967296})", "whole number"},
      {R"({"value":"","headers":[{"value":"v"}]})", R"(has no "key")"},
      {R"({"value":"","headers":[{"key":"k","valeu":"v"}]})", R"(unknown field "valeu")"},
      {R"({"value":"","headers":[[{"key":"k"}]]})", "a header must be an object"},
      {R"({"value":"","headers":{"key":"k"}})", "must be an array"},
      {R"({"value":"","partition":"1"})", "whole number"},
      {"{\"value\":\"\xf6\"}", "not UTF-8"}};
  for (const auto& [line, text] : cases)
    EXPECT_THAT(ParseJsonRecord(line).status().ToString(), HasSubstr(text));
}

TEST(RecordFiles, AJsonLineGivesItsLastFieldsAndNothingThatIsNested) {
  for (const std::string number : {"1", "123456789012345678901234"}) {
    const Result<JsonRecord> record = ParseJsonRecord(
        R"({"value":1,"headers":[7],"value":"v","partition":3,"key":null,"decoded":{"value":[)" +
        number + R"(],"headers":[1]},"headers":[{"key":"a"},{"value":"c","key_base64":"Yg=="}]})");
    ASSERT_TRUE(record.ok()) << record.status().ToString();
    EXPECT_EQ(record->key, std::nullopt);
    EXPECT_EQ(record->value, "v");
    EXPECT_EQ(record->partition, 3U);
    ASSERT_EQ(record->headers.size(), 2U);
    EXPECT_EQ(record->headers[0].value, std::nullopt);
    EXPECT_EQ(record->headers[1].key, "b");
    EXPECT_EQ(record->headers[1].value, "c");
  }
}

// Every pattern of visible records in a log of ten offsets.
TEST(TailSearchTest, FindsTheLastRecordsWhateverTheGaps) {
  constexpr int64_t kStart = 2, kEnd = 12;
  for (uint32_t pattern = 0; pattern < 1024; ++pattern) {
    const auto visible = [&](int64_t offset) { return (pattern >> (offset - kStart) & 1) != 0; };
    const auto count_from = [&](int64_t from) {
      int64_t count = 0;
      for (int64_t offset = from; offset < kEnd; ++offset) count += visible(offset) ? 1 : 0;
      return count;
    };
    for (int64_t wanted = 0; wanted <= 11; ++wanted) {
      TailSearch search(kStart, kEnd, wanted);
      while (!search.done()) {
        for (int64_t offset = search.from(); offset < kEnd; ++offset)
          if (visible(offset)) search.Add(offset);
        search.EndWindow();
      }
      ASSERT_GE(search.from(), kStart);
      ASSERT_EQ(count_from(search.from()), std::min(wanted, count_from(kStart))) << pattern;
    }
  }
}

TEST(TailSearchTest, ReadsLittleOfALongLogBeforeAWideGap) {
  for (const int64_t records : {1'010, 1'011, 1'500, 3'000'017, 1'000'000'000}) {
    TailSearch search(0, records + (int64_t{3} << 37), 10);
    for (int read = 0; !search.done(); search.EndWindow()) {
      for (int64_t offset = search.from();
           offset < std::min(records, search.until()) && !search.overflows(); ++offset) {
        search.Add(offset);
        ASSERT_LT(++read, 40'000);
      }
    }
    EXPECT_EQ(search.from(), records - 10);
  }
}

}  // namespace
}  // namespace varve::cli
