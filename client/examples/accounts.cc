// Changes a balance that no process can overdraw: accounts HOST:PORT TOPIC ACCOUNT AMOUNT...
#include <varve/varve.h>

#include <iostream>
#include <map>

using Balances = std::map<std::string, int64_t>;

static varve::Status Apply(Balances& balances, const varve::ReadRecord& record) {
  balances[std::string(record.key.value())] += std::stoll(std::string(record.value.value()));
  return {};
}

static std::vector<varve::ConditionalRecord> Decide(const Balances& balances,
                                                    const std::string& account, int64_t amount) {
  const int64_t balance = balances.contains(account) ? balances.at(account) : 0;
  if (balance + amount < 0) return {};
  return {{.key = account, .value = std::to_string(amount)}};
}

template <class T>
static T Checked(varve::Result<T> result) {
  if (result.ok()) return std::move(*result);
  std::cerr << result.status() << "\n";
  std::_Exit(1);
}

int main(int argc, char** argv) {
  if (argc < 5) {
    std::cerr << "usage: accounts HOST:PORT TOPIC ACCOUNT AMOUNT...\n";
    return 2;
  }
  const varve::Client client = Checked(varve::Client::Create({.bootstrap = {argv[1]}}));
  auto ledger = Checked(varve::PartitionLedger<Balances>::Create(client, {argv[2], 0}, Apply));
  for (int i = 4; i < argc; ++i) {
    const auto stored = Checked(ledger.Change(
        [&](const Balances& balances) { return Decide(balances, argv[3], std::stoll(argv[i])); }));
    std::cout << (stored.empty() ? "refused" : "accepted") << std::endl;
  }
  return 0;
}
