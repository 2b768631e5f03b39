// The time limits of transactions: docs/reference/limits.md.
#pragma once

#include <chrono>

namespace posthorn {

struct transaction_settings {
  // An AMQP or STOMP transaction that has held work for longer can only roll back. 0 means no limit.
  std::chrono::milliseconds timeout = std::chrono::minutes{30};
  // A Kafka producer may ask for a timeout of up to this.
  std::chrono::milliseconds kafka_timeout_max = std::chrono::minutes{15};
  // A transaction that is unfinished for longer is a listed problem.
  std::chrono::milliseconds warn_after = std::chrono::minutes{1};
};

}  // namespace posthorn
