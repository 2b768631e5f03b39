#include "broker/publishing/event_exchange.hpp"

#include "access/event_exchanges.hpp"
#include "actors/supervisor.hpp"
#include "base/readable_text.hpp"
#include "broker/interfaces/actor_directory.hpp"
#include "broker/queues/queue_port.hpp"
#include "broker/queues/vhost.hpp"
#include "mailbox/message/properties.hpp"

#include <boost/json/object.hpp>
#include <boost/json/serialize.hpp>

namespace posthorn {

std::string event_key(std::string_view path) {
  std::string out;
  for (const char c : path.substr(path.starts_with('/') ? 1 : 0)) {
    if (c == '.') {
      out += "%2E";
    } else {
      out += c == '/' ? '.' : c;
    }
  }
  return out.substr(0, envelope::name_size_max);
}

void publish_event(node_context& node, const supervision_event& event) {
  const auto vhost = node.actors_vhost.lock();
  if (!vhost || node.durable == nullptr) return;
  const auto where = vhost->snapshot();
  const auto* const exchange = where->find_exchange(actor_event_exchange);
  // A Kafka topic of this name could be read without a binding, and so without the tag monitoring.
  if (exchange == nullptr || exchange->topic) return;
  const boost::json::object body{{"path", utf8_text(event.path)},
                                 {"kind", to_string(event.kind)},
                                 {"reason", utf8_text(event.why.reason)},
                                 {"restarts", event.restarts},
                                 {"at", event.at}};
  const auto text = boost::json::serialize(body);
  basic_properties properties;
  properties.content_type = "application/json";
  properties.type = std::string{event_type};
  std::string encoded;
  encode_properties(properties, encoded);
  const auto message =
      make_envelope(actor_event_exchange, event_key(event.path), std::as_bytes(std::span{encoded}), false,
                    std::as_bytes(std::span{text}));
  for (const auto& to : node.durable->route(*where, *message, {.chance = node.next_chance()})) {
    arrived one;  // nobody waits for a confirm
    one.unstored.push_back({message, {}, 0});
    to->post(std::move(one));
  }
}

}  // namespace posthorn
