// A publish waits while its virtual host is beyond a quota, and all input behind it (broker/quota_registry.hpp).
#include "gateway/amqp091/session.hpp"

#include "gateway/amqp091/connection.hpp"

namespace posthorn::amqp091 {

bool session::waits_for_quota() {
  const auto before = quota_.wait;
  quota_.wait = quotas_.admit(*vhost_->account, &quota_.turn, traffic_.in_flight(),
                              quota_registry::time{actor_status::now()});
  if (quota_.wait && quota_.wait->blocks()) {
    send_blocked(quota_.wait->text());
  } else if (before && before->blocks()) {
    send_unblocked();
  }
  if (!quota_.wait) return false;
  if (!std::exchange(quota_.is_timed, true)) connection_.ask_quota_after(quota_.wait->ask_again_after);
  connection_.stall();
  return true;
}

}  // namespace posthorn::amqp091
