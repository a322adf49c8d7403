// Everything of the client library.
#ifndef VARVE_VARVE_H_
#define VARVE_VARVE_H_

#include "varve/admin.h"               // IWYU pragma: export
#include "varve/backup_admin.h"        // IWYU pragma: export
#include "varve/bytes.h"               // IWYU pragma: export
#include "varve/callbacks.h"           // IWYU pragma: export
#include "varve/client.h"              // IWYU pragma: export
#include "varve/cluster_status.h"      // IWYU pragma: export
#include "varve/conditional_writer.h"  // IWYU pragma: export
#include "varve/consumer.h"            // IWYU pragma: export
#include "varve/exchanges.h"           // IWYU pragma: export
#include "varve/group.h"               // IWYU pragma: export
#include "varve/indexed_topic.h"       // IWYU pragma: export
#include "varve/ledger.h"              // IWYU pragma: export
#include "varve/output.h"
#include "varve/owned_record.h"        // IWYU pragma: export
#include "varve/placement_admin.h"     // IWYU pragma: export
#include "varve/policies.h"            // IWYU pragma: export
#include "varve/producer.h"            // IWYU pragma: export
#include "varve/queue.h"               // IWYU pragma: export
#include "varve/raw_calls.h"           // IWYU pragma: export
#include "varve/reader.h"              // IWYU pragma: export
#include "varve/record.h"              // IWYU pragma: export
#include "varve/run.h"                 // IWYU pragma: export
#include "varve/security_admin.h"      // IWYU pragma: export
#include "varve/security_options.h"    // IWYU pragma: export
#include "varve/status.h"              // IWYU pragma: export
#include "varve/stop_scope.h"          // IWYU pragma: export
#include "varve/topic_defaults.h"      // IWYU pragma: export
#include "varve/transaction.h"         // IWYU pragma: export
#include "varve/transaction_status.h"  // IWYU pragma: export
#include "varve/transform.h"           // IWYU pragma: export
#include "varve/virtual_hosts.h"       // IWYU pragma: export

#endif  // VARVE_VARVE_H_
