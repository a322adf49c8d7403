// Changes a balance that no number of processes can overdraw:
//   accounts HOST:PORT TOPIC ACCOUNT AMOUNT...
#include <varve/varve.h>

#include <chrono>
#include <cstdlib>
#include <iostream>
#include <map>
#include <string>
#include <utility>

namespace {

constexpr std::chrono::seconds kPatience{30};

void Check(const varve::Status& status) {
  if (status.ok()) return;
  std::cerr << status.ToString() << "\n";
  std::_Exit(1);
}

template <class T>
T Checked(varve::Result<T> result) {
  Check(result.status());
  return *std::move(result);
}

class Accounts {
 public:
  Accounts(const varve::Client& client, const std::string& topic)
      : partition_{topic, 0},
        reader_(Checked(varve::Reader::Create(client))),
        writer_(Checked(varve::ConditionalWriter::Create(client, partition_))) {
    Check(reader_.Assign({{partition_, varve::StartPosition::Start()}}));
  }

  varve::LogPosition CatchUp() {
    Check(reader_.StopAtEnd(kPatience));
    while (!reader_.AtStop()) {
      for (const varve::ReadRecord& record : Checked(reader_.Poll(kPatience)))
        balances_[std::string(record.key.value())] += std::stoll(std::string(record.value.value()));
    }
    return Checked(reader_.PositionOf(partition_, kPatience));
  }

  bool Change(const std::string& account, int64_t amount) {
    while (true) {
      const varve::LogPosition end = CatchUp();
      if (balances_[account] + amount < 0) return false;
      const auto next = writer_.Append({{.key = account, .value = std::to_string(amount)}}, end);
      if (next.status().reason() == "OFFSET_CONFLICT") continue;  // Another process came first.
      Check(next.status());
      return true;
    }
  }

 private:
  const varve::TopicPartition partition_;
  varve::Reader reader_;
  varve::ConditionalWriter writer_;
  std::map<std::string, int64_t> balances_;
};

}  // namespace

int main(int argc, char** argv) {
  if (argc < 5) {
    std::cerr << "usage: accounts HOST:PORT TOPIC ACCOUNT AMOUNT...\n";
    return 2;
  }
  Accounts accounts(Checked(varve::Client::Create({.bootstrap = {argv[1]}})), argv[2]);
  for (int i = 4; i < argc; ++i)
    std::cout << (accounts.Change(argv[3], std::stoll(argv[i])) ? "accepted\n" : "refused\n");
  return 0;
}
