#include "gateway/mqtt/state_turn.hpp"

#include "broker/broker.hpp"
#include "broker/interfaces/metadata_log.hpp"
#include "broker/publishing/publish_path.hpp"
#include "broker/queues/vhost.hpp"
#include "broker/queues/writing/delivery_watch.hpp"
#include "durable/actor_registry.hpp"
#include "durable/turns/message_handler.hpp"
#include "gateway/mqtt/addresses.hpp"
#include "gateway/mqtt/message.hpp"
#include "gateway/mqtt/peer_gateways.hpp"
#include "gateway/mqtt/topic.hpp"
#include "gateway/mqtt/vhost_fence.hpp"
#include "mailbox/message/properties.hpp"

namespace posthorn::mqtt {
namespace {

// A request has this as its `native` field, which no client can produce.
constexpr std::array request_mark{std::byte{0xFF}};

std::vector<std::byte> stored_record(const node_context& node, std::string_view vhost,
                                     std::vector<std::byte> clear) {
  return gateway::encrypt_vhost_content(node, vhost, clear).value_or(std::move(clear));
}

void run_node_turn(const state_turn& turn, const state_request* request) {
  constexpr std::string_view sessions = "sessions";
  constexpr std::int64_t check_interval = 1000;
  constexpr std::size_t page_size = 1000;
  if (request != nullptr) {
    const auto& step = request->operations.at(0);
    if (!turn.raw.exists()) turn.tick_after(check_interval);
    return step.what == operation::verb::join ? turn.put(sessions, step.text, {})
                                              : turn.raw.map_erase(sessions, step.text);
  }
  const std::uint64_t run = std::stoull(std::string{turn.raw.id().substr(1)});
  const bool is_lost = turn.peers != nullptr && !turn.peers->is_running(run);
  const auto page = turn.raw.map_page(sessions, "", is_lost ? page_size : 1);
  if (page.empty()) return turn.raw.forget();
  turn.tick_after(is_lost ? 0 : check_interval);
  if (!is_lost) return;
  for (const auto& one : page) {
    turn.send(one.key, {.operations = {{operation::verb::lose, run}}});
    turn.raw.map_erase(sessions, one.key);
  }
}

// The queue delivers a message again if its member is lost before the ack. The actor remembers the last 100,000 or more
// messages in two maps, which it clears in alternation.
void run_share_turn(const state_turn& turn, const state_request& request) {
  constexpr std::uint64_t generation_size = 100'000;
  constexpr std::array<std::string_view, 2> generations{"even", "odd"};
  const auto& step = request.operations.at(0);
  if (step.what == operation::verb::clear) return turn.raw.forget();
  const auto key = std::to_string(step.message.uid);
  for (const auto map : generations) {
    if (const auto taken = turn.raw.map_get(map, key))
      return turn.respond({.is_refused = decode_record<operation>(*taken).number != request.number});
  }
  auto state = decode_record<table_state>(turn.raw.state_bytes());
  const auto current = generations[state.count / generation_size % 2];
  if (state.count++ % generation_size == 0) turn.raw.map_clear(current);
  turn.put(current, key, {.number = request.number});
  turn.raw.set_state_bytes(encode_record(state));
  if (step.message.envelope)
    turn.send(actor_name(actor_role::session, request.vhost, request.client),
              {.vhost = request.vhost, .operations = {step}});
  turn.respond({});
}

// A message other than a will has passed the publish path of its connection.
void publish_in_turn(const state_turn& turn, const std::string& vhost, envelope_ptr message, bool is_will) {
  const auto port = turn.owner.find_vhost(vhost);
  if (!port) return;
  const auto view = view_of(*message).value();
  const std::function<bool(const queue_definition&)> accepts =
      [qos = view.qos, size = view.topic().size()](const auto& queue) {
        return is_destination(queue, qos, size);
      };
  const auto name = is_will ? "the will of " + std::string{view.publisher} : std::string{};
  const auto targets = publish_path::route_in_turn({.node = turn.owner.context(),
                                                    .vhost = port,
                                                    .where = *port->snapshot(),
                                                    .sent = turn.raw.context().sent,
                                                    .name = name,
                                                    .is_recorded = !is_will,
                                                    .accepts = &accepts,
                                                    .key = routing_key_of(view.topic())},
                                                   message);
  turn.raw.send_to(targets, message);
}

void run_turn_of_role(const state_turn& turn, const std::optional<state_request>& request) {
  const auto role = static_cast<actor_role>(turn.raw.id().front());
  if (role == actor_role::session) return run_session_turn(turn, request ? &*request : nullptr);
  if (role == actor_role::run) return run_node_turn(turn, request ? &*request : nullptr);
  if (role == actor_role::share && request) return run_share_turn(turn, *request);
  if (role == actor_role::retained && request) return run_retained_turn(turn, *request);
  throw permanent_failure{"the MQTT gateway has no such actor"};
}

}  // namespace

envelope_ptr request_envelope(const node_context& node, std::string_view actor, const state_request& request,
                              const reply_address& caller) {
  const bool only_reads =
      !request.operations.empty() && request.operations.front().what == operation::verb::find;
  basic_properties properties;
  properties.type = std::string{only_reads ? query_type : request_type};
  properties.delivery_mode = 2;
  if (!caller.to.empty()) {
    properties.reply_to = caller.to;
    properties.correlation_id = caller.correlation;
  }
  std::string encoded;
  encode_properties(properties, encoded);
  return make_envelope("", actor, std::as_bytes(std::span{encoded}), true,
                       stored_record(node, request.vhost, encode_record(request)), {},
                       {message_origin::mqtt, request_mark});
}

std::int64_t state_turn::now() const noexcept { return raw.context().when.now; }

bool state_turn::may_route() const noexcept { return lease_of(owner.context().schema) == lease_state::held; }

void state_turn::publish(const std::string& vhost, envelope_ptr message) const {
  publish_in_turn(*this, vhost, std::move(message), /*is_will=*/false);
}

void state_turn::send(std::string_view actor, state_request request, const reply_address& caller) const {
  request.vhost_identity = vhost_identity;
  const std::array targets{owner.context().actors->find(actor)};
  expects(targets[0] != nullptr, "a kind can reach its own actors");
  raw.send_to(targets, request_envelope(owner.context(), actor, request, caller));
}

void state_turn::respond(const reply_address& caller, std::span<const std::byte> response) const {
  raw.reply_raw(caller, {std::string{response_type}, response}, raw_turn::reply_way::now);
}

void state_turn::publish_will(const std::string& vhost, envelope_ptr will,
                              std::span<const std::byte> response) const {
  publish_in_turn(*this, vhost, std::move(will), /*is_will=*/true);
  respond(raw.caller(), response);
  answer_after_delivery(owner.context(), raw.context().sent);
}

void state_turn::put(std::string_view map, std::string_view key, const operation& value,
                     std::string_view vhost) const {
  raw.map_put(map, key, {{}, stored_record(owner.context(), vhost, encode_record(value))});
}

void state_turn::save(const session_state& state) const {
  auto clear = encode_record(state);
  // A new nonce would make an unchanged state look changed.
  const auto before = raw.state_bytes();
  if (gateway::is_encrypted_vhost_content(before) && gateway::decrypt_vhost_content(owner, before) == clear)
    return;
  raw.set_state_bytes(stored_record(owner.context(), state.vhost, std::move(clear)));
}

void state_turn::tick_after(std::int64_t milliseconds) const {
  using namespace std::chrono_literals;
  const auto delay = std::clamp<std::chrono::milliseconds>(milliseconds * 1ms, 0ms, std::chrono::years{1});
  raw.remind_raw(tick_type, delay, {std::string{tick_type}, encode_record(table_state{})}, 1min);
}

void state_turn::cancel_tick() const { raw.cancel_reminder(tick_type); }

void run_state_turn(state_turn turn) {
  const auto& message = turn.raw.message();
  std::optional<state_request> request;
  if (const auto type = text_property(message.properties(), property::type);
      type != tick_type && type != vhost_check_type) {
    if (message.origin() != message_origin::mqtt || !std::ranges::equal(message.native(), request_mark))
      throw permanent_failure{"only the MQTT gateway may send to this actor"};
    request = turn.read<state_request>(message.body());
    if (!request) return;
  }
  const vhost_fence fence{turn, request ? &*request : nullptr};
  if (!fence.admit()) return;
  turn.vhost_identity = fence.identity();
  run_turn_of_role(turn, request);
  fence.record();
}

}  // namespace posthorn::mqtt
