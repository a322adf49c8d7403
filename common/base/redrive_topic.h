// The topics through which a consumer group gets its dead letters back. Their names are stored, so
// they must never change. docs/internals/groups.md has the design.
//
//   __redrive.HASH.TOPIC    copies of the letters that the group has made of records of TOPIC
//   __redriven.HASH.TOPIC   which letters of the dead-letter topic TOPIC have been copied
#ifndef VARVE_COMMON_BASE_REDRIVE_TOPIC_H_
#define VARVE_COMMON_BASE_REDRIVE_TOPIC_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace varve {

inline constexpr std::string_view kRedriveTopicPrefix = "__redrive.";
inline constexpr std::string_view kRedriveLogPrefix = "__redriven.";
inline constexpr std::string_view kRedriveHashAlphabet = "0123456789abcdef";
inline constexpr size_t kRedriveHashDigits = 16;

// The 64-bit FNV-1a hash in hexadecimal. Unlike a group's name, it fits into the name of a topic.
inline std::string RedriveHash(std::string_view text) {
  uint64_t hash = 0xcbf29ce484222325;
  for (const char c : text) hash = (hash ^ static_cast<unsigned char>(c)) * 0x100000001b3;
  std::string digits(kRedriveHashDigits, '0');
  for (size_t i = digits.size(); i-- > 0; hash >>= 4) digits[i] = kRedriveHashAlphabet[hash & 15];
  return digits;
}

inline std::string RedriveTopicName(std::string_view group, std::string_view topic,
                                    std::string_view prefix = kRedriveTopicPrefix) {
  return std::string(prefix).append(RedriveHash(group)).append(".").append(topic);
}

// Views into a name.
struct RedriveName {
  std::string_view group_hash;
  std::string_view topic;
};

inline std::optional<RedriveName> ParseRedriveName(std::string_view name,
                                                   std::string_view prefix = kRedriveTopicPrefix) {
  if (!name.starts_with(prefix)) return std::nullopt;
  name.remove_prefix(prefix.size());
  if (name.size() < kRedriveHashDigits + 2 || name[kRedriveHashDigits] != '.' ||
      name.find_first_not_of(kRedriveHashAlphabet) != kRedriveHashDigits)
    return std::nullopt;
  return RedriveName{name.substr(0, kRedriveHashDigits), name.substr(kRedriveHashDigits + 1)};
}

// For a topic of either kind, the TOPIC in its name, whose ACLs it shares. Otherwise `name` itself.
inline std::string_view TopicBehindRedrive(std::string_view name) {
  for (const std::string_view prefix : {kRedriveTopicPrefix, kRedriveLogPrefix})
    if (const std::optional<RedriveName> parts = ParseRedriveName(name, prefix))
      return parts->topic;
  return name;
}

// Whether the topic is of either kind. No pattern matches it, and listings leave it out.
inline bool IsRedriveTopic(std::string_view name) {
  return TopicBehindRedrive(name).size() != name.size();
}

}  // namespace varve

#endif  // VARVE_COMMON_BASE_REDRIVE_TOPIC_H_
