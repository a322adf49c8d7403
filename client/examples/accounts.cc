// Changes a balance that no process can overdraw: accounts HOST:PORT TOPIC ACCOUNT AMOUNT...
#include <varve/varve.h>

#include <iostream>
#include <map>

constexpr std::chrono::seconds kPatience{30};

static void Check(const varve::Status& status) {
  if (status.ok()) return;
  std::cerr << status.ToString() << "\n";
  std::_Exit(1);
}

template <class T>
static T Checked(varve::Result<T> result) {
  Check(result.status());
  return std::move(*result);
}

struct Accounts {
  varve::Client client;
  varve::TopicPartition partition;
  varve::Reader reader = Checked(varve::Reader::Create(client));
  varve::ConditionalWriter writer = Checked(varve::ConditionalWriter::Create(client, partition));
  std::map<std::string, int64_t> balances = {};

  varve::LogPosition CatchUp() {
    Check(reader.StopAtEnd(kPatience));
    while (!reader.AtStop()) {
      for (const varve::ReadRecord& record : Checked(reader.Poll(kPatience)))
        balances[std::string(record.key.value())] += std::stoll(std::string(record.value.value()));
    }
    return Checked(reader.PositionOf(partition, kPatience));
  }

  bool Change(const std::string& account, int64_t amount) {
    while (true) {
      const varve::LogPosition end = CatchUp();
      if (balances[account] + amount < 0) return false;
      const auto next = writer.Append({{.key = account, .value = std::to_string(amount)}}, end);
      if (next.status().reason() == "OFFSET_CONFLICT") continue;  // Another process came first.
      Check(next.status());
      return true;
    }
  }
};

int main(int argc, char** argv) {
  if (argc < 5) {
    std::cerr << "usage: accounts HOST:PORT TOPIC ACCOUNT AMOUNT...\n";
    return 2;
  }
  Accounts accounts{Checked(varve::Client::Create({.bootstrap = {argv[1]}})), {argv[2], 0}};
  const varve::LogPosition start;  // With a snapshot of the balances, use its position instead.
  Check(accounts.reader.AssignPositions({{accounts.partition, start}}));
  for (int i = 4; i < argc; ++i)
    std::cout << (accounts.Change(argv[3], std::stoll(argv[i])) ? "accepted\n" : "refused\n");
  return 0;
}
