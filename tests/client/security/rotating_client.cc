// A long-running client for secured_cluster_test.py: rotating_client SERVER CA_FILE NAME
// NAME is the user, the topic and the group. The first line of input is the password. A later line
// "password NEW" replaces it, and any other line is produced, consumed, committed and printed.
#include <varve/varve.h>

#include <iostream>
#include <string>

namespace {

constexpr std::chrono::seconds kTimeout{30};

varve::Status Echo(varve::Producer& producer, varve::Consumer& consumer, const std::string& topic,
                   const std::string& line) {
  varve::Status sent = producer.SendSync({.topic = topic, .value = line}).status();
  if (!sent.ok()) return sent;
  const varve::Result<varve::Records> records = consumer.Poll(kTimeout);
  if (!records.ok()) return records.status();
  for (const varve::ReadRecord& record : *records) std::cout << *record.value << " ";
  return consumer.Commit(*records, kTimeout);
}

}  // namespace

int main(int argc, char** argv) {
  std::string line;
  if (argc != 4 || !std::getline(std::cin, line)) return 2;
  const std::string name = argv[3];
  varve::Client client = *varve::Client::Create(
      {.bootstrap = {argv[1]}}, {.tls_ca = argv[2], .user = name, .password = line});
  varve::Producer producer = *varve::Producer::Create(client);
  varve::Consumer consumer =
      *varve::Consumer::Create(client, {.group = name, .topics = {name}, .auto_commit = true});
  while (std::getline(std::cin, line)) {
    const varve::Status status = line.starts_with("password ")
                                     ? client.SetPassword(line.substr(9))
                                     : Echo(producer, consumer, name, line);
    std::cout << status.ToString() << "\n" << std::flush;
  }
  return consumer.Close(kTimeout).ok() ? 0 : 1;
}
