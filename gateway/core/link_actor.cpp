#include "gateway/core/link_actor.hpp"

#include "base/readable_text.hpp"
#include "broker/broker.hpp"
#include "broker/interfaces/internal_actors.hpp"
#include "broker/interfaces/metadata_log.hpp"
#include "broker/publishing/publish_path.hpp"
#include "broker/queues/writing/outgoing.hpp"
#include "broker/queues/writing/target_capacity.hpp"
#include "durable/actor_registry.hpp"
#include "durable/turns/message_handler.hpp"
#include "durable/turns/turn.hpp"
#include "gateway/core/vhost_content.hpp"
#include "gateway/link_actor.capnp.h"
#include "mailbox/message/amqp10_sections.hpp"
#include "mailbox/message/link_parcel.hpp"
#include "mailbox/message/properties.hpp"
#include "mailbox/queue/balance.hpp"

#include <capnp/message.h>
#include <capnp/serialize.h>

namespace posthorn::gateway {
namespace {

constexpr std::string_view link_request_type = "link.parcel";

link_position position_in_state(std::span<const std::byte> state) {
  if (state.empty()) return {};
  auto words = kj::heapArray<capnp::word>(state.size() / sizeof(capnp::word));
  std::memcpy(words.asBytes().begin(), state.data(), words.asBytes().size());
  capnp::FlatArrayMessageReader reader{words};
  const auto root = reader.getRoot<wire::LinkPosition>();
  return {root.getEpoch(), root.getSerial(), root.getParcel(), root.getPosition(), root.getTotal()};
}

std::vector<std::byte> state_of_position(const link_position& at) {
  capnp::MallocMessageBuilder builder{8};
  auto root = builder.initRoot<wire::LinkPosition>();
  root.setEpoch(at.epoch);
  root.setSerial(at.serial);
  root.setParcel(at.parcel);
  root.setPosition(at.position);
  root.setTotal(at.total);
  const auto words = capnp::messageToFlatArray(builder);
  const auto flat = std::as_bytes(std::span{words.begin(), words.size()});
  return {flat.begin(), flat.end()};
}

// A consumer gets the native metadata, where a user-id would bypass the check of the property.
envelope_source checked_source(const parcel_message& message) {
  auto source = message.source;
  const std::string_view native{reinterpret_cast<const char*>(source.native.data()), source.native.size()};
  if (source.origin == message_origin::stomp && native.find("user-id") != std::string_view::npos)
    source.native = {};
  const auto body = amqp10::chars_of(message.body);
  if (source.origin == message_origin::amqp10 &&
      !amqp10::is_valid_native(native, body, user_id_of(message.properties)))
    source.native = {};
  source.text = source.text && is_utf8(body);
  return source;
}

// Publishes the messages of one parcel in a turn, up to the first that meets an obstacle.
class parcel_publisher {
public:
  parcel_publisher(raw_turn& turn, broker& owner, std::shared_ptr<vhost_port> vhost,
                   const client_identity& client, parcel_response& response)
      : turn_{turn},
        owner_{owner},
        node_{owner.context()},
        vhost_{std::move(vhost)},
        where_{vhost_->snapshot()},
        path_{client, publisher_kind::request},
        link_name_{client.flow_name},
        response_{response} {}

  void publish(const link_parcel& parcel, std::string_view queue) {
    constexpr std::size_t copies_per_turn_max = 20'000;
    for (const auto& one : parcel.messages) {
      if (copy_count_ >= copies_per_turn_max || !publish(one, parcel.head.is_mandatory, queue)) break;
      response_.at.accept(parcel.head, one);
    }
    path_.flush();
  }

private:
  using outcome = parcel_response::outcome;

  bool stop(outcome obstacle, std::string reason) {
    response_.obstacle = obstacle;
    response_.reason = std::move(reason);
    return false;
  }

  bool publish(const parcel_message& one, bool is_mandatory, std::string_view queue) {
    const auto* const exchange = where_->find_exchange(queue.empty() ? one.exchange : "");
    if (exchange == nullptr) return stop(outcome::failed, "no exchange " + quoted_name(one.exchange));
    // A turn stores transient messages too, because stored ones would overtake them.
    auto message = make_envelope(one.exchange, one.routing_key, one.properties,
                                 /*persistent=*/true, one.body, {}, checked_source(one));
    const auto address = queue.empty() ? message : make_envelope("", queue, {}, false, {});
    route(*exchange, *address);
    if (targets_.empty() && is_mandatory) {
      // A link that fails connects again, and declares its queue.
      if (address->exchange().empty())
        return stop(outcome::failed, "no queue " + quoted_name(address->routing_key()));
      return stop(outcome::blocked, "there is no route for " + route_detail(one.exchange, one.routing_key));
    }
    if (!has_capacity()) return false;
    // The connection has counted the parcel as one message against the quota.
    if (!std::exchange(is_first_, false) && node_.quotas->is_in_use() &&
        find_publish_block(owner_, *vhost_, nullptr))
      return false;

    if (targets_.empty() && histories_.empty())
      node_.discards.note(discard_cause::link_unroutable, vhost_->name(), link_name_,
                          route_detail(one.exchange, one.routing_key));
    node_.mark_fan_out(message, targets_.size());
    path_.record(*message, queues_, exchange->figures,
                 {.wants_confirm = true, .is_reply = !targets_.empty() && queues_.empty()});
    auto& sent = turn_.context().sent;
    sent.note_passage(vhost_, histories_, message);
    for (const auto& port : targets_) {
      turn_.send_to({&port, 1}, message);
      if (sent.parcels.empty() || (port->is_forwarding_port() && !port->subscriber)) continue;
      sent.claim_capacity(*message);
      sent.parcels.back().messages.is_admitted = true;
    }
    copy_count_ += targets_.size();
    return true;
  }

  void route(const exchange_state& exchange, const envelope& message) {
    queues_.clear();
    targets_.clear();
    histories_.clear();
    where_->route(
        exchange, message.routing_key(), message.properties(), queues_,
        {.chance = node_.next_chance(), .histories = &histories_, .is_first = true, .message = &message});
    std::erase_if(queues_, [](const queue_ptr& queue) { return !queue->port; });
    for (const auto& queue : queues_) targets_.push_back(receiving_port(node_, *queue));
    if (queues_.empty() && message.exchange().empty() && node_.actors_vhost.lock() == vhost_)
      targets_ = node_.actors->route(*where_, message, {});
  }

  bool has_capacity() {
    const auto& context = turn_.context();
    for (const auto& port : targets_) {
      if (port->is_forwarding_port() && port->durable && !port->subscriber)
        return stop(outcome::blocked, "the program lacks the kind of " + port->described);
      switch (capacity_of(context.writes, *port, context.when.now)) {
        case capacity::free: break;
        case capacity::outbox_busy: return false;
        case capacity::outbox_stalled: return stop(outcome::blocked, port->described + " is unavailable");
        case capacity::full: return stop(outcome::blocked, port->described + " is full");
      }
    }
    return true;
  }

  raw_turn& turn_;
  broker& owner_;
  node_context& node_;
  const std::shared_ptr<vhost_port> vhost_;
  const topology_ptr where_;
  publish_path path_;
  const std::string_view link_name_;
  parcel_response& response_;
  std::size_t copy_count_ = 0;
  bool is_first_ = true;
  // The route of the current message.
  std::vector<queue_ptr> queues_;
  std::vector<std::shared_ptr<queue_port>> targets_;
  std::vector<std::string_view> histories_;
};

// The response leaves after the commit, and is not stored.
void respond_to_link(raw_turn& turn, const parcel_response& response) {
  auto direct = turn.context().node.answers.load();
  if (!direct) return;
  basic_properties properties;
  properties.correlation_id = turn.correlation_id();
  std::string encoded;
  encode_properties(properties, encoded);
  const auto body = encode_response(response);
  auto& sent = turn.context().sent;
  sent.answers.push_back(make_envelope("", turn.reply_to().value_or(""), std::as_bytes(std::span{encoded}),
                                       false, std::as_bytes(std::span{body})));
  sent.answers_to = std::move(direct);
}

void run_link_turn(raw_turn& turn, broker& owner) {
  // A client cannot give an envelope this field and send it to an internal actor.
  const auto client = decode_table(turn.message().native());
  const bool is_encrypted = client && client->find("encrypted") != nullptr;
  const auto decrypted = is_encrypted ? decrypt_vhost_content(owner, turn.message().body()) : std::nullopt;
  if (is_encrypted && !decrypted) return;
  const auto parcel = read_parcel(decrypted ? std::span<const std::byte>{*decrypted} : turn.message().body());
  const auto text = [&](std::string_view name) {
    const auto* const value = client && parcel ? client->find(name) : nullptr;
    if (value == nullptr) throw permanent_failure{"only the AMQP gateway may send to this actor"};
    return as_string(*value).value_or("");
  };
  // Without the lease, this node may lack a binding that another has confirmed.
  const bool may_route = lease_of(owner.context().schema) == lease_state::held;
  const auto vhost = owner.find_vhost(text("vhost"));
  parcel_response response{position_in_state(turn.state_bytes())};
  if (response.at.admit(*parcel) && vhost && may_route) {
    const client_identity from{owner, *vhost, text("connection"), text("user"), text("name")};
    parcel_publisher{turn, owner, vhost, from, response}.publish(*parcel, text("queue"));
  }
  turn.set_state_bytes(state_of_position(response.at));
  respond_to_link(turn, response);
}

}  // namespace

std::shared_ptr<actor_kind> make_link_kind(broker& owner) {
  auto kind = std::make_shared<actor_kind>();
  kind->handlers.emplace(link_request_type, [&owner](raw_turn& turn, std::span<const std::byte>,
                                                     body_format) { run_link_turn(turn, owner); });
  kind->forget_after = std::chrono::days{30};
  return kind;
}

std::string link_actor_name(std::string_view vhost, std::string_view user, std::uint64_t link) {
  const auto scope = stable_hash(std::string{vhost} + '\0' + std::string{user});
  return std::string{link_kind_name} + '/' + std::to_string(scope) + '-' + std::to_string(link);
}

envelope_ptr link_actor_request(const node_context& node, std::string_view actor,
                                const client_identity& client, std::string_view reply_to,
                                std::string_view queue, const envelope& parcel) {
  basic_properties properties;
  properties.type = link_request_type;
  properties.reply_to = reply_to;
  properties.correlation_id = correlation_id_of(parcel.properties());
  std::string encoded, native;
  encode_properties(properties, encoded);
  field_table fields{{"vhost", field_value::of_string(client.vhost.name())},
                     {"connection", field_value::of_string(client.connection)},
                     {"queue", field_value::of_string(queue)},
                     {"user", field_value::of_string(client.user)},
                     {"name", field_value::of_string(client.flow_name)}};
  const auto encrypted = encrypt_vhost_content(node, client.vhost.name(), parcel.body());
  if (encrypted) fields.add("encrypted", field_value::of_bool(true));
  encode_table(fields, native);
  return make_envelope("", actor, std::as_bytes(std::span{encoded}), false,
                       encrypted ? std::span<const std::byte>{*encrypted} : parcel.body(), {},
                       {.native = std::as_bytes(std::span{native}).subspan(sizeof(std::uint32_t))});
}

}  // namespace posthorn::gateway
