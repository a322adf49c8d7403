#include "server/config/config.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <fstream>
#include <sstream>

#include "common/base/error.h"
#include "tests/support/source_path.h"

namespace varve::server {
namespace {

using testing::HasSubstr;

std::string Message(const absl::Status& status) { return std::string(MessageOf(status)); }

absl::StatusOr<Config> Resolve(const std::string& yaml,
                               const std::map<std::string, std::string>& environment = {},
                               const std::vector<std::string>& flags = {}) {
  VARVE_ASSIGN_OR_RETURN(auto file, ReadConfigFile("varved.yaml", yaml));
  VARVE_ASSIGN_OR_RETURN(const GivenVariables variables, ReadEnvironment(environment));
  std::vector<GivenValue> given;
  for (const std::string& flag : flags) {
    VARVE_ASSIGN_OR_RETURN(auto value, ReadFlag(flag));
    given.push_back(std::move(value));
  }
  VARVE_ASSIGN_OR_RETURN(Config config, Config::Resolve({variables.defaults, std::move(file),
                                                         variables.values, std::move(given)}));
  VARVE_RETURN_IF_ERROR(config.Check());
  return config;
}

TEST(Settings, EveryDefaultIsAllowedAndEveryNameIsUnique) {
  std::set<std::string> names;
  for (const Setting& setting : AllSettings()) {
    if (!setting.required) {
      EXPECT_TRUE(ParseSetting(setting, setting.initial).ok()) << setting.key;
    }
    EXPECT_TRUE(names.insert(EnvironmentName(setting)).second) << setting.key;
    EXPECT_FALSE(setting.description.empty()) << setting.key;
    EXPECT_FALSE(DescribeAllowed(setting).empty()) << setting.key;
  }
}

TEST(Settings, AddressesAreParsedStrictly) {
  EXPECT_EQ(ParseHostPort("127.0.0.1:9640")->port, 9640);
  EXPECT_EQ(ParseHostPort("[::1]:0")->host, "::1");
  EXPECT_EQ(FormatHostPort("::1", 5), "[::1]:5");
  for (const char* bad : {"", "9640", ":9640", "host:", "host:-1", "host:65536", "host:1x", "::1:5",
                          "a b:1", "a/b:1"})
    EXPECT_FALSE(ParseHostPort(bad).ok()) << bad;
}

TEST(Settings, LoopbackIsOnlyWhatThisMachineAloneReaches) {
  for (const char* host : {"127.0.0.1", "127.8.8.8", "::1", "localhost"})
    EXPECT_TRUE(IsLoopback(host)) << host;
  for (const char* host : {"0.0.0.0", "::", "10.0.0.1", "127.evil.example", "127.0.0.999", "1::1",
                           "localhost.example"})
    EXPECT_FALSE(IsLoopback(host)) << host;
}

TEST(Config, FlagWinsOverEnvironmentOverFileOverDefault) {
  const auto config = Resolve(
      "data_dir: /f\nnode_id: 2\nshards: 3\nlog.level: warn\n",
      {{"VARVE_SHARDS", "4"}, {"VARVE_LOG_LEVEL", "error"}, {"VARVE_CONFIG", "x"}, {"HOME", "/"}},
      {"--log-level=debug", "--drain_timeout=1s"});
  // A '-' stands for '_', never for '.'.
  ASSERT_FALSE(config.ok());
  const auto right = Resolve("data_dir: /f\nnode_id: 2\nshards: 3\nlog:\n  level: warn\n",
                             {{"VARVE_SHARDS", "4"}, {"VARVE_LOG_LEVEL", "error"}},
                             {"--log.level=debug", "--drain-timeout=1s"});
  ASSERT_TRUE(right.ok()) << right.status();
  EXPECT_EQ(right->Number("node_id"), 2);
  EXPECT_EQ(right->Number("shards"), 4);
  EXPECT_EQ(right->Text("log.level"), "debug");
  EXPECT_EQ(right->Number("drain_timeout"), 1'000'000'000);
  EXPECT_EQ(right->Number("storage.cache_bytes"), 32 << 20);
  const std::string shown = FormatConfig(*right);
  EXPECT_THAT(shown, HasSubstr("# varved.yaml:2\n"));
  EXPECT_THAT(shown, HasSubstr("# VARVE_SHARDS\n"));
  EXPECT_THAT(shown, HasSubstr("# --log.level\n"));
  EXPECT_THAT(shown, HasSubstr("# default\n"));
}

TEST(Config, TheKafkaAddressFollowsTheRulesOfOtherPorts) {
  EXPECT_TRUE(Resolve("data_dir: /d\n")->IsDefault("kafka.address"));
  EXPECT_TRUE(Resolve("data_dir: /d\nkafka.address: off\n")->IsOff("kafka.address"));
  EXPECT_FALSE(Resolve("data_dir: /d\ngrpc.address: off\n").ok());
  std::string yaml = "data_dir: /d\nkafka.address: 0.0.0.0:9092\n";
  EXPECT_THAT(Message(Resolve(yaml).status()), HasSubstr("security.allow_anonymous"));
  yaml += "security.allow_anonymous: true\n";
  EXPECT_TRUE(Resolve(yaml).ok());
  yaml += "peer.address: 127.0.0.1:9641\n";
  EXPECT_THAT(Message(Resolve(yaml).status()), HasSubstr("kafka.advertise"));
  EXPECT_TRUE(Resolve(yaml + "kafka.advertise: db1:9092\n").ok());
  EXPECT_FALSE(Resolve(yaml + "kafka.advertise: PLAINTEXT://db1:9092\n").ok());
}

TEST(Config, PrintedConfigIsAFileThatReadsBackTheSame) {
  const auto config =
      Resolve("data_dir: /f\n", {},
              {"--grpc.address=[::1]:1", "--log.format=json", "--data_dir=/a \"b\" #c: \\"});
  ASSERT_TRUE(config.ok()) << config.status();
  const auto again = Resolve(FormatConfig(*config));
  ASSERT_TRUE(again.ok()) << again.status();
  for (size_t i = 0; i < config->entries().size(); ++i)
    EXPECT_EQ(again->entries()[i].value.text, config->entries()[i].value.text);
}

struct BadFile {
  const char* name;
  std::string yaml;
  std::vector<const char*> said;
};

class BadFiles : public testing::TestWithParam<BadFile> {};

TEST_P(BadFiles, AreRefusedWithPlaceAndAdvice) {
  const auto config = Resolve(GetParam().yaml);
  ASSERT_FALSE(config.ok());
  EXPECT_EQ(ReasonOf(config.status()), Reason::CONFIG_FILE_INVALID) << config.status();
  for (const char* text : GetParam().said) EXPECT_THAT(Message(config.status()), HasSubstr(text));
}

INSTANTIATE_TEST_SUITE_P(
    Config, BadFiles,
    testing::Values(
        BadFile{"Typo",
                "data_dir: /d\ngrpc:\n  adress: x\n",
                {"varved.yaml:3", "unknown key \"grpc.adress\"", "nearest is \"grpc.address\""}},
        BadFile{"TypoAtTop", "datadir: /d\n", {"varved.yaml:1", "nearest is \"data_dir\""}},
        BadFile{"Twice",
                "data_dir: /d\nshards: 1\nshards: 2\n",
                {"varved.yaml:3", "\"shards\" is given twice"}},
        BadFile{"TwiceInTwoForms",
                "data_dir: /d\nlog.level: info\nlog:\n  level: warn\n",
                {"varved.yaml:4", "\"log.level\" is given twice"}},
        BadFile{"NoValue", "data_dir:\n", {"varved.yaml:1", "has no value"}},
        BadFile{"List", "data_dir: [a, b]\n", {"varved.yaml:1", "no plain value"}},
        BadFile{"MapWhereValue", "data_dir:\n  x: 1\n", {"\"data_dir\" has no plain value"}},
        BadFile{"Syntax", "data_dir: /d\nlog: [\n", {"varved.yaml:", "not valid YAML"}},
        BadFile{"NotAMap", "hello\n", {"varved.yaml:1", "key: value"}},
        BadFile{"TwoDocuments", "data_dir: /d\n---\nshards: 1\n", {"2 YAML documents"}},
        BadFile{"Deep", "a: {b: {c: {d: {e: {f: 1}}}}}\n", {"unknown key"}},
        BadFile{"Unit",
                "data_dir: /d\nstorage.sync_interval: 5\n",
                {"varved.yaml:2", "storage.sync_interval is \"5\"", "such as 5s"}},
        BadFile{"Range",
                "data_dir: /d\njournal:\n  max_live_files: 1\n",
                {"varved.yaml:3", "a number from 2 to 1024"}},
        BadFile{"Choice", "data_dir: /d\nlog.format: xml\n", {"one of text, json"}},
        BadFile{"Flag", "data_dir: /d\nsecurity.allow_anonymous: yes\n", {"true or false"}},
        BadFile{"Control", "data_dir: \"/d\\0x\"\n", {"control characters"}},
        BadFile{"StrayComma", "{\"data_dir\": \"data\"},\n", {"varved.yaml:1", "stray comma"}},
        BadFile{"LeadingComma", "# x\n, a: 1\n", {"varved.yaml:2", "stray comma"}},
        BadFile{"Tab", "data_dir: d\nlog:\n\tlevel: debug\n", {"varved.yaml:3", "tab"}},
        BadFile{"OpenQuote",
                "shards: 1\ndata_dir: \"d\nnode_id: 2\n",
                {"varved.yaml:2", "never closed"}},
        BadFile{"CurlyQuotes", "data_dir: \u201cd\u201d\n", {"varved.yaml:1", "typographic quote"}},
        BadFile{
            "NoBreakSpace", "log:\n\u00a0\u00a0level: warn\n", {"varved.yaml:2", "no-break space"}},
        BadFile{"Fence", "```yaml\ndata_dir: d\n```\n", {"varved.yaml:1", "not valid YAML"}},
        BadFile{"NoBreakSpaceAfterKey",
                "shards: 1\nnode_id:\u00a02\nlog.level: warn\n",
                {"varved.yaml:3", "no-break space"}},
        BadFile{"Utf16", std::string("\xff\xfe#\0", 4), {"varved.yaml:1", "not UTF-8"}},
        BadFile{"Latin1", "shards: 1\ndata_dir: caf\xe9\n", {"varved.yaml:2", "not UTF-8"}},
        BadFile{"BareIpv6", "grpc.address: [::1]:9640\n", {"varved.yaml:1", "single quotes"}},
        BadFile{"ValueOfSection", "log: debug\n", {"\"log\" is a section"}},
        BadFile{"EmptyUnknownSection", "data_dir: d\nlgo: {}\n", {"unknown key \"lgo\""}},
        BadFile{"AdvertiseUrl",
                "advertise: PLAINTEXT://h:9640\n",
                {"advertise is", "host:port", "URL"}},
        BadFile{"AdvertiseWildcard",
                "peer.advertise: 0.0.0.0:9641\n",
                {"peer.advertise is", "wildcard"}},
        BadFile{"NodeAtWildcard", "bootstrap.nodes: 1@a:1, 2@0.0.0.0:1\n", {"node 2", "wildcard"}},
        BadFile{"NodeWithoutNumber",
                "bootstrap.nodes: a:1\n",
                {"1@db1:9641, 2@", "does not name a broker"}},
        BadFile{"NodeTwice", "bootstrap.nodes: [1@a:1, 1@b:1]\n", {"node 1 is named twice"}},
        BadFile{"NodesWithoutPeerPort", "data_dir: d\nbootstrap.nodes: 1@a:1\n", {"peer.address"}},
        BadFile{"ClusterId", "data_dir: d\ncluster_id: x\n", {"not the id of a cluster"}},
        BadFile{"Missing", "shards: 1\n", {"data_dir is not set", "--data_dir=", "VARVE_DATA_DIR"}},
        BadFile{"Empty", "", {"data_dir is not set"}},
        BadFile{"OpenToTheWorld",
                "data_dir: /d\ngrpc.address: 0.0.0.0:9640\n",
                {"varved.yaml:2", "\"security.allow_anonymous: true\""}},
        BadFile{"HttpOpenToTheWorld",
                "data_dir: /d\nhttp.address: \"[::]:9644\"\n",
                {"http.address", "\"security.allow_anonymous: true\""}}),
    [](const auto& file) { return file.param.name; });

TEST(Config, FilesAreReadAsEditorsSaveThem) {
  const std::string cr = "# a comment\rdata_dir: data\rnode_id: 2\r";
  const std::string crlf = "# a comment\r\ndata_dir: data\r\nnode_id: 2\r\n";
  for (const std::string& file :
       {cr, crlf, "\xef\xbb\xbf" + crlf, std::string("---\ndata_dir: data\nnode_id: 2\n---\n"),
        std::string("\ndata_dir: data\nnode_id: 2")}) {
    const auto config = Resolve(file);
    ASSERT_TRUE(config.ok()) << config.status();
    EXPECT_EQ(config->Text("data_dir"), "data");
    EXPECT_EQ(config->Number("node_id"), 2);
    EXPECT_THAT(FormatConfig(*config), HasSubstr("# varved.yaml:3\n"));
  }
}

TEST(Config, ValuesAreReadAsPeopleWriteThem) {
  const auto config = Resolve(
      "data_dir: data\nlog:\n  # level: debug\nadvertise:\npeer.address: 127.0.0.1:1\n"
      "storage:\n  replace_damaged: False\n  cache_bytes: 1.5GiB\n  reserve_bytes: 512Mi\n"
      "  scrub_period: 1h30m\nbootstrap:\n  nodes:\n    - 1@a:1\n    - 2@b:2\n",
      {{"VARVE_LOG_FORMAT", "JSON\r"}});
  ASSERT_TRUE(config.ok()) << config.status();
  EXPECT_EQ(config->Text("log.level"), "info");
  EXPECT_EQ(config->Text("log.format"), "json");
  EXPECT_EQ(config->Text("advertise"), "");
  EXPECT_FALSE(config->Flag("storage.replace_damaged"));
  EXPECT_EQ(config->Number("storage.cache_bytes"), 1'610'612'736);
  EXPECT_EQ(config->Number("storage.reserve_bytes"), 536'870'912);
  EXPECT_EQ(config->Number("storage.scrub_period"), 5'400'000'000'000);
  EXPECT_EQ(config->Text("bootstrap.nodes"), "1@a:1, 2@b:2");
}

TEST(Config, BindBeyondLoopbackPassesWithTheLineThatTheErrorPrints) {
  EXPECT_TRUE(
      Resolve("data_dir: /d\ngrpc.address: 0.0.0.0:9640\nsecurity.allow_anonymous: true\n").ok());
}

TEST(Config, UnknownFlagsAndVariablesNameTheNearest) {
  EXPECT_THAT(Message(ReadFlag("--data_dri=/d").status()), HasSubstr("nearest is --data_dir"));
  EXPECT_THAT(Message(ReadFlag("--data_dir").status()), HasSubstr("--key=value"));
  EXPECT_THAT(Message(ReadEnvironment({{"VARVE_DATADIR", "/d"}}).status()),
              HasSubstr("nearest is VARVE_DATA_DIR"));
  for (const char* name : {"VARVE_SECURITY_AUTH", "VARVE_KAFKA_PORT", "VARVE_CLUSTER_NAME",
                           "VARVE_DEFAULT_SHARD", "VARVE_data_dir", "VARVE_"})
    EXPECT_THAT(Message(ReadEnvironment({{name, "1"}}).status()), HasSubstr(name));
}

TEST(Config, TheVariablesOfClientsAndOfServiceLinksAreNoSettings) {
  const auto read = ReadEnvironment({{"VARVE_CONFIG", "c"},
                                     {"VARVE_USER", "u"},
                                     {"VARVE_JOB_QUEUE", "jobs"},
                                     {"VARVE_SERVICE_HOST", "10.0.0.1"},
                                     {"VARVE_SERVICE_PORT", "9640"},
                                     {"VARVE_1_EXTERNAL_SERVICE_PORT_KAFKA", "9094"},
                                     {"VARVE_PORT", "tcp://10.0.0.1:9640"},
                                     {"VARVE_KAFKA_PORT", "tcp://10.0.0.1:9092"},
                                     {"VARVE_PORT_9640_TCP", "tcp://10.0.0.1:9640"},
                                     {"VARVE_PORT_9640_TCP_PORT", "9640"},
                                     {"VARVE_NAME", "/web/varve"},
                                     {"VARVE_ENV_VARVE_DATA_DIR", "/d"}});
  ASSERT_TRUE(read.ok()) << read.status();
  EXPECT_TRUE(read->values.empty() && read->defaults.empty());
}

TEST(Config, AFileWinsOverTheDefaultsOfAnImage) {
  const auto config = Resolve(
      "data_dir: /file\nshards: 2\n",
      {{"VARVE_DEFAULT_DATA_DIR", "/image"}, {"VARVE_DEFAULT_RACK", "a"}, {"VARVE_SHARDS", "3"}});
  ASSERT_TRUE(config.ok()) << config.status();
  EXPECT_EQ(config->Text("data_dir"), "/file");
  EXPECT_EQ(config->Text("rack"), "a");
  EXPECT_EQ(config->Number("shards"), 3);
}

TEST(Config, ValuesFromFlagsAndVariablesNameTheirSource) {
  EXPECT_THAT(Message(Resolve("data_dir: /d\n", {}, {"--shards=x"}).status()),
              HasSubstr("--shards: shards is \"x\""));
  EXPECT_THAT(Message(Resolve("data_dir: /d\n", {{"VARVE_SHARDS", "-1"}}).status()),
              HasSubstr("VARVE_SHARDS: shards is \"-1\""));
}

TEST(Config, CommittedDocumentIsWhatTheTableSays) {
  std::ifstream file(SourcePath("docs/reference/configuration.md"));
  std::stringstream committed;
  committed << file.rdbuf();
  EXPECT_EQ(committed.str(), FormatConfigDocs())
      << "write it again: varved --print-config-docs > docs/reference/configuration.md";
}

TEST(Config, AnnotatedExampleIsValidAndNamesEverySetting) {
  std::ifstream file(SourcePath("deploy/config/varved.yaml"));
  std::stringstream text;
  text << file.rdbuf();
  const auto config = Resolve(text.str());
  ASSERT_TRUE(config.ok()) << config.status();
  for (const Config::Entry& entry : config->entries()) {
    // The example shows this one as a comment, because setting it makes a taken port an error.
    if (entry.setting->key == "kafka.address") continue;
    // The cluster's settings, and those that need an object store, are comments too.
    if (text.str().find(StrCat("\n# ", entry.setting->key, ": ")) != std::string::npos) continue;
    EXPECT_NE(entry.source, "default") << entry.setting->key;
  }
}

}  // namespace
}  // namespace varve::server
