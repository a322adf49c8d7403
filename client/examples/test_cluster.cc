// Tests a function that uses varve, against a broker in the test's own process.
#include <varve/testing.h>
#include <varve/varve.h>

#include <chrono>
#include <cstdlib>
#include <iostream>
#include <string>

constexpr std::chrono::seconds kPatience{30};

// The function under test: it sums the amounts in a topic.
varve::Result<int> Balance(const varve::Client& client, const std::string& topic) {
  varve::Reader reader = *varve::Reader::Create(client);
  varve::Status status = reader.AssignTopic(topic, varve::StartPosition::Start(), kPatience);
  if (status.ok()) status = reader.StopAtEnd();
  if (!status.ok()) return status;
  int sum = 0;
  while (!reader.AtStop()) {
    const auto records = reader.Poll(kPatience);
    if (!records.ok()) return records.status();
    for (const varve::ReadRecord& record : *records)
      sum += std::stoi(std::string(record.value.value_or("0")));
  }
  return sum;
}

void Expect(bool condition, const char* what) {
  if (condition) return;
  std::cerr << "FAILED: " << what << "\n";
  std::exit(1);
}

int main() {
  auto cluster = varve::TestCluster::Start();
  if (!cluster.ok()) {
    std::cerr << cluster.status().ToString() << "\n";
    return 1;
  }
  const varve::Client client = *varve::Client::Create({.bootstrap = cluster->bootstrap()});
  Expect(varve::Admin(client).CreateTopic({.name = "bookings"}).ok(), "a topic");
  Expect(*Balance(client, "bookings") == 0, "nothing is booked yet");

  varve::Producer producer = *varve::Producer::Create(client);
  for (const char* amount : {"100", "-30"})
    Expect(producer.SendSync({.topic = "bookings", .value = amount}).ok(), amount);
  Expect(*Balance(client, "bookings") == 70, "both are counted");

  Expect(cluster->FailAnswers("Produce", 1).ok(), "an acknowledgement that gets lost");
  Expect(producer.SendSync({.topic = "bookings", .value = "5"}).ok(), "it is sent again");
  Expect(*Balance(client, "bookings") == 75, "and counted once");

  Expect(cluster->KillBroker(1).ok() && cluster->StartBroker(1).ok(), "a crash");
  Expect(*Balance(client, "bookings") == 75, "all are still there");
  std::cout << "passed\n";
  return 0;
}
