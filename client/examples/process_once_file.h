// The output file of process_once.cc. Each line holds the partition, the offset, the value and,
// after a tab, the position that follows the record. The file thus records its own progress.
#ifndef VARVE_CLIENT_EXAMPLES_PROCESS_ONCE_FILE_H_
#define VARVE_CLIENT_EXAMPLES_PROCESS_ONCE_FILE_H_

#include <varve/varve.h>

#include <filesystem>
#include <fstream>
#include <map>
#include <string>

using Positions = std::map<uint32_t, varve::LogPosition>;  // by partition: what the file lacks

// Also cuts off the incomplete last line that a crash may have left.
inline Positions ReadPositions(const std::string& path) {
  Positions next;
  uintmax_t whole = 0;
  std::ifstream file(path);
  for (std::string line; std::getline(file, line) && !file.eof(); whole += line.size() + 1) {
    const auto stored = varve::LogPosition::Parse(line.substr(line.rfind('\t') + 1));
    const int64_t offset = std::stoll(line.substr(line.find(' ')));
    next[std::stoul(line)] = stored.ok() ? *stored : varve::LogPosition{offset + 1};
  }
  if (std::filesystem::exists(path)) std::filesystem::resize_file(path, whole);
  return next;
}

// Returns how many of the records were new.
inline uint64_t WriteNew(const varve::Consumer& consumer, const varve::Records& records,
                         Positions& next, std::ostream& file) {
  Positions now;
  for (const varve::PartitionOffset& each : consumer.assignment())
    now[each.partition.partition] = each.position();
  uint64_t written = 0;
  for (const varve::ReadRecord& record : records) {
    // A partition that was lost meanwhile has no position, and its next owner gets the record.
    if (!now.contains(record.partition) || record.offset < next[record.partition].offset) continue;
    varve::LogPosition& position = next[record.partition] = now[record.partition];
    position.offset = record.offset + 1;
    file << record.partition << " " << record.offset << " " << record.value.value_or("") << "\t"
         << position.ToString() << "\n";
    ++written;
  }
  return written;
}

#endif  // VARVE_CLIENT_EXAMPLES_PROCESS_ONCE_FILE_H_
