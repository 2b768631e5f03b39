#include "gateway/worker/effect_rights.hpp"

#include "access/service_rights.hpp"
#include "base/readable_text.hpp"
#include "broker/interfaces/actor_names.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "broker/interfaces/internal_actors.hpp"
#include "broker/interfaces/requests.hpp"
#include "durable/actor_registry.hpp"
#include "mailbox/message/reply_address.hpp"

namespace posthorn::worker_gateway {

namespace {

// Many effects or entries may name the same body, and the node copies it for each.
void add_body_size(const workers::fields& part, std::size_t& sum) {
  for (const auto& one : {part, part.object("late")}) sum += one.has("body") ? one.body("body").size() : 0;
  if (sum > workers::frame_size_max)
    throw workers::invalid_item{"its messages have more than " + std::to_string(workers::frame_size_max) +
                                " bytes together"};
}

}  // namespace

refusal missing_right(std::string_view right, std::string_view name, std::string_view user) {
  return {refusal::kind::access_refused,
          std::string{right} + " access to " +
              in_quotes(cut_between_characters(name, envelope::name_size_max)) +
              " in vhost '/' refused for user " + in_quotes(user)};
}

bool may_send_to_actor(const gateway::client_permissions& may, node_context& node, std::string_view name) {
  if (may->permissions().allows(permission::write, name)) return true;
  return may_write_actor(may->permissions(), name) &&
         node.access->snapshot()->service_of_kind(kind_in_name(name)) != nullptr;
}

void effect_rights::enforce(workers::item& given) const {
  if (const auto no = check_result(workers::fields{given})) workers::refuse_result(given, no->text);
}

effect_rights::answer effect_rights::check_result(const workers::fields& given) const {
  try {
    std::size_t size = 0;
    // Only the reason counts in a turn that is rejected or has failed.
    if (given.has("effects") && given.text("verdict") == "done") {
      for (const auto& effect : given.objects("effects")) {
        if (auto no = check_effect(effect)) return no;
        add_body_size(effect, size);
      }
    }
    for (const auto& entry : given.objects("entries")) {
      if (auto no = check_entry(entry)) return no;
      add_body_size(entry, size);
    }
  } catch (const workers::invalid_item& wrong) {
    return refusal{refusal::kind::precondition_failed, std::string{"the result is invalid: "} + wrong.what()};
  }
  return std::nullopt;
}

effect_rights::answer effect_rights::check_effect(const workers::fields& effect) const {
  const auto verb = effect.text("do");
  if (verb == "send" || verb == "ask") return check_send(effect.text("to"));
  if (verb == "publish") return check_publish(effect.text("exchange"), effect.text("routingKey"));
  if (verb == "start") return check_activity(effect.text("to"));
  if (verb == "sendOrReply") return check_reply(effect.text("to"), effect.text_or("correlation"));
  // The turn fails for an invalid address.
  const auto caller = verb == "reply" ? reply_address::parse(effect.text("caller")) : std::nullopt;
  return caller ? check_reply(caller->to, caller->correlation) : std::nullopt;
}

effect_rights::answer effect_rights::check_entry(const workers::fields& entry) const {
  const auto kind = entry.text_or("kind");
  if (kind == "publish") return check_publish(entry.text("name"), entry.text_or("routingKey"));
  if (kind == "call") return check_activity(entry.text("name"));
  if (kind == "child") return check_child(entry.text("name"));
  const bool sends =
      kind == "ask" || kind == "send" || (kind == "on_failure" && (entry.has("type") || entry.has("body")));
  if (!sends) return std::nullopt;
  const std::string name{entry.text("name")};
  // A compensation goes to an activity of this name rather than to a queue.
  const bool is_activity =
      kind == "on_failure" && name.find('/') == std::string::npos && node_.actors->knows(name + "/1");
  return is_activity ? check_activity(name) : check_send(name);
}

effect_rights::answer effect_rights::check_send(std::string_view to) const {
  const auto& may = session_.permissions();
  if (const auto& where = session_.snapshot(); where.find_queue(to) != nullptr) {
    // Write on the default exchange reaches every queue, as it does over AMQP.
    if (may->permissions().allows(permission::write, to) || !may->publish(""))
      return may.sends(node_, where).check_address(to);
  } else if (const auto kind = node_.actors->find_kind(to); kind && kind->is_activity()) {
    return check_activity(to);
  } else if (!is_internal_actor(to) && may_send_to_actor(may, node_, to)) {
    return std::nullopt;
  }
  return missing_right("write", to, session_.user());
}

// The node completes "KIND" and "KIND/" with an id, unless a queue has that name when the turn is applied.
effect_rights::answer effect_rights::check_child(std::string_view name) const {
  const auto prefix = std::string{name.substr(0, name.find('/'))} + '/';
  if (name.size() > prefix.size()) return check_send(name);
  if (is_internal_actor(prefix) || !may_send_to_actor(session_.permissions(), node_, prefix))
    return missing_right("write", prefix, session_.user());
  return session_.snapshot().find_queue(name) != nullptr ? check_send(name) : std::nullopt;
}

effect_rights::answer effect_rights::check_activity(std::string_view name) const {
  if (auto no = check_send(std::string{name} + '/')) return no;
  // A name that is not a kind's leads to the router of that name.
  const auto router = "routers/" + std::string{name};
  if (node_.actors->knows(std::string{name} + "/1") ||
      session_.permissions()->permissions().allows(permission::write, router))
    return std::nullopt;
  return missing_right("write", router, session_.user());
}

effect_rights::answer effect_rights::check_reply(std::string_view to, std::string_view correlation) const {
  if (session_.snapshot().find_queue(to) != nullptr) return check_send(to);
  // The actor itself records the reply to a request with a key, and passes it on.
  const bool is_recorded = served_.find_kind(kind_in_name(to)) != nullptr &&
                           !requests::rest_of(correlation, to, requests::key_prefix).empty();
  // A client's reply queue may have gone with its connection.
  const bool is_gone = to.find('/') == std::string::npos && !session_.permissions()->publish("");
  if (is_recorded || is_gone || gateway::is_reply_address(to) || is_name_of_client(to)) return std::nullopt;
  return check_send(to);
}

effect_rights::answer effect_rights::check_publish(std::string_view exchange, std::string_view key) const {
  if (exchange.empty()) return check_send(key);
  if (std::max(exchange.size(), key.size()) > envelope::name_size_max)
    throw workers::invalid_item{"the name of an exchange or a routing key exceeds 255 bytes"};
  const auto& may = session_.permissions();
  if (auto no = may->publish(exchange)) return no;
  const auto& where = session_.snapshot();
  const auto* const found = where.find_exchange(exchange);
  if (found != nullptr && found->definition.internal)
    return refusal{refusal::kind::access_refused,
                   "cannot publish to internal exchange " + in_quotes(exchange)};
  // An exchange that is missing here may exist by the time that the turn is applied.
  if (found == nullptr || found->definition.type == exchange_type::topic) {
    if (auto no = may->publish_topic(exchange, key)) return no;
  }
  return may.sends(node_, where).check(find_guarded(node_, where, exchange, key), exchange, {});
}

}  // namespace posthorn::worker_gateway
