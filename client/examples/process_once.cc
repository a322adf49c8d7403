// Copies the lines of a topic to a file, each once, although some are delivered several times:
//   process_once HOST:PORT GROUP TOPIC FILE
// Each line of the file holds the partition, the offset and the value. The output thus records its
// own progress, and the program can skip duplicates.
#include <varve/varve.h>

#include <chrono>
#include <filesystem>
#include <fstream>
#include <iostream>
#include <map>
#include <string>

int main(int argc, char** argv) {
  if (argc != 5) return std::cerr << "usage: process_once HOST:PORT GROUP TOPIC FILE\n", 2;
  std::map<uint32_t, int64_t> next;  // by partition: the first offset that is not in the file
  uintmax_t whole = 0;
  std::ifstream former(argv[4]);
  for (std::string line; std::getline(former, line) && !former.eof(); whole += line.size() + 1) {
    const size_t space = line.find(' ');
    next[std::stoul(line)] = std::stoll(line.substr(space)) + 1;
  }
  // A crash may have left an incomplete last line.
  if (std::filesystem::exists(argv[4])) std::filesystem::resize_file(argv[4], whole);
  std::ofstream file(argv[4], std::ios::app);

  auto client = varve::Client::Create({.bootstrap = {argv[1]}, .client_id = "example-once"});
  if (!client.ok()) return std::cerr << client.status().ToString() << "\n", 2;
  // For tests only: rewinds after one record in a hundred, as if the program had crashed.
  varve::ConsumerOptions options{.group = argv[2], .topics = {argv[3]}};
  options.redelivery = {.probability = 0.01, .seed = 1};
  auto consumer = varve::Consumer::Create(*client, options);
  if (!consumer.ok()) return std::cerr << consumer.status().ToString() << "\n", 2;
  uint64_t once = 0, again = 0;
  while (true) {
    auto records = consumer->Poll(std::chrono::seconds(3));
    if (!records.ok()) std::cerr << records.status().ToString() << "\n";
    if (!varve::Consumer::CanContinue(records.status())) return 1;
    if (!records.ok()) continue;
    if (records->empty()) break;
    for (const varve::ReadRecord& record : *records) {
      int64_t& expected = next[record.partition];
      if (record.offset < expected) {
        ++again;
        continue;
      }
      file << record.partition << " " << record.offset << " " << record.value.value_or("") << "\n";
      expected = record.offset + 1;
      ++once;
    }
    if (!file.flush()) return std::cerr << "cannot write " << argv[4] << "\n", 1;
    const varve::Status committed = consumer->Commit(std::chrono::seconds(10));
    if (!committed.ok()) std::cerr << committed.ToString() << "\n";  // it only causes duplicates
  }
  if (!consumer->missing_topics().empty()) return std::cerr << "no topic " << argv[3] << "\n", 1;
  const varve::Status closed = consumer->Close(std::chrono::seconds(10));
  std::cout << once << " records, " << again << " delivered again\n";
  if (!closed.ok()) return std::cerr << closed.ToString() << "\n", 1;
}
