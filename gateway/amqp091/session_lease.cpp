// In a cluster, input that depends on the metadata waits while the node renews its lease (broker/schema_log.hpp).
#include "gateway/amqp091/session.hpp"

#include "gateway/amqp091/connection.hpp"

#include <utility>

namespace posthorn::amqp091 {

namespace {

// Acknowledgements, heartbeats and closes mean the same under any metadata.
bool depends_on_metadata(const frame& f) noexcept {
  if (f.type != frame_type::method) return f.type != frame_type::heartbeat;
  const auto what = method_id_of(f.payload);
  return what.class_ == method::exchange_declare::class_id ||
         what.class_ == method::queue_declare::class_id || what == id_of<method::basic_publish> ||
         what == id_of<method::basic_consume> || what == id_of<method::basic_get>;
}

}  // namespace

bool session::waits_for_lease(const frame& f) {
  if (!depends_on_metadata(f)) return false;
  if (!std::exchange(quota_.is_timed, true)) connection_.ask_quota_after(lease_poll_interval);
  connection_.stall();
  return true;
}

}  // namespace posthorn::amqp091
