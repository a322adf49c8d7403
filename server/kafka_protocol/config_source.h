// Kafka's sources of a setting's value.
#ifndef VARVE_SERVER_KAFKA_PROTOCOL_CONFIG_SOURCE_H_
#define VARVE_SERVER_KAFKA_PROTOCOL_CONFIG_SOURCE_H_

#include <cstdint>

namespace varve::server::kafka {

inline constexpr int8_t kTopicConfigSource = 1;
inline constexpr int8_t kBrokerConfigSource = 2;
inline constexpr int8_t kClusterConfigSource = 3;
inline constexpr int8_t kStaticBrokerConfigSource = 4;
inline constexpr int8_t kDefaultConfigSource = 5;
inline constexpr int8_t kGroupConfigSource = 8;

}  // namespace varve::server::kafka

#endif  // VARVE_SERVER_KAFKA_PROTOCOL_CONFIG_SOURCE_H_
