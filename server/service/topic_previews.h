// TopicService.PreviewTopicChange: what a change of topics would cost.
#ifndef VARVE_SERVER_SERVICE_TOPIC_PREVIEWS_H_
#define VARVE_SERVER_SERVICE_TOPIC_PREVIEWS_H_

#include "server/api/broker_service.h"
#include "server/api/gate.h"
#include "server/service/offset_lookup.h"

namespace varve::server {

class BrokerMetrics;
class Catalogue;

// All references outlive the service.
struct TopicPreviewParts {
  const Clock& clock;
  Gate& gate;
  BrokerMetrics& metrics;
  const Catalogue& catalogue;
  PartitionHost& host;
  OffsetLookup lookup;
  BrokerService& service;
};

// Adds the method to the service's AdminMethods.
void AddTopicPreviews(const TopicPreviewParts& parts);

}  // namespace varve::server

#endif  // VARVE_SERVER_SERVICE_TOPIC_PREVIEWS_H_
