#include "node/test_server/test_calls.hpp"

#include "access/definitions/topology_definitions.hpp"
#include "base/readable_text.hpp"
#include "broker/broker.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "broker/interfaces/requests.hpp"
#include "durable/actor_registry.hpp"
#include "durable/client/call_admission.hpp"
#include "durable/controls/core/control_hub.hpp"
#include "durable/turns/recorded_replies.hpp"
#include "durable/workers/dispatcher/calls.hpp"
#include "mailbox/message/properties.hpp"

#include <algorithm>

namespace posthorn::test_server {

namespace {

using workers::call_error, workers::fields, workers::item, workers::reply_item;

constexpr std::string_view test_account = "test";
constexpr std::chrono::milliseconds request_time_max = std::chrono::years{100}, reply_poll_interval{2000};

template <class Future>
bool is_decided(const Future& future) {
  return future.valid() && future.wait_for(std::chrono::seconds{0}) == std::future_status::ready;
}

item failed_reply(std::int64_t id, const error& why) {
  return reply_item(id, why.code == errc::refused ? call_error::invalid : call_error::unavailable, why.text);
}

open_call ready_reply(item reply) {
  return [known = std::move(reply)] { return known; };
}

open_call reply_when_done(std::int64_t id, std::future<result<void>> change) {
  return [id, done = change.share()]() -> std::optional<item> {
    if (!is_decided(done)) return std::nullopt;
    return done.get() ? reply_item(id) : failed_reply(id, done.get().error());
  };
}

class open_request {
public:
  open_request(simulated_nodes& nodes, const running_node& via, const item& call,
               const workers::call_origin& from)
      : nodes_{nodes},
        via_{via},
        call_{call},
        account_{from.account},
        user_text_{from.user_text},
        asked_at_{nodes.now()} {
    const fields given{call};
    const std::chrono::milliseconds within{given.number_or("within")};
    const auto limit = within.count() == 0 ? request_time_max : std::min(within, request_time_max);
    due_at_ = asked_at_ + limit.count();
    const auto kind = via.context.actors->find_kind(kind_in_name(given.text("to")));
    const auto type = given.text("type");
    const bool is_repeatable = type == requests::join_type || (kind && kind->is_query(type));
    may_poll_ = nodes.count() > 1 && (is_repeatable || given.has("key"));
    polls_by_key_ = !is_repeatable;
    if (given.has("deadline")) {
      begin_by_ = via.context.clock.date() + given.number("deadline");
      if (const auto valid = limited(workers::envelope_of_call(call, {test_account})); !valid)
        throw workers::invalid_item{valid.error().text};
    }
    first_ = ask(limit, /*by_key=*/false);
  }

  std::optional<item> operator()() {
    if (!is_decided(first_)) return may_poll_ ? poll() : std::nullopt;
    const auto& reply = first_.get();
    if (reply) return reply_item(id(), **reply);
    if (nodes_.now() >= due_at_) return reply_item(id(), call_error::timeout, reply.error().text);
    return failed_reply(id(), reply.error());
  }

private:
  using later_reply = std::shared_future<result<envelope_ptr>>;

  [[nodiscard]] std::int64_t id() const { return fields{call_}.number("id"); }

  [[nodiscard]] result<envelope_ptr> limited(const envelope_ptr& request) const {
    if (begin_by_ == 0) return request;
    return with_deadline(via_.context, *via_.context.actors_vhost.lock()->snapshot(), request, begin_by_,
                         fields{call_}.flag("defaultDeadline"));
  }

  later_reply ask(std::chrono::milliseconds limit, bool by_key) {
    const auto make = [&](std::string_view reply_to, std::string_view correlation) {
      const auto request = workers::envelope_of_call(call_, {account_, reply_to, correlation, user_text_});
      return by_key ? workers::poll_for_reply(*request) : limited(request).value();
    };
    return via_.calls.ask_envelope(fields{call_}.text("to"), make, limit).share();
  }

  // A change of leader can lose the reply.
  std::optional<item> poll() {
    if (is_decided(polled_) && polled_.get()) {
      const auto& reply = **polled_.get();
      const auto type = text_property(reply.properties(), property::type);
      if (type != requests::pending_type && type != requests::unknown_type) return reply_item(id(), reply);
    }
    if (nodes_.now() - asked_at_ >= reply_poll_interval.count()) {
      asked_at_ = nodes_.now();
      polled_ = ask(reply_poll_interval, polls_by_key_);
    }
    return std::nullopt;
  }

  simulated_nodes& nodes_;
  running_node via_;
  item call_;
  std::string account_, user_text_;
  std::int64_t asked_at_, due_at_ = 0, begin_by_ = 0;
  bool may_poll_ = false, polls_by_key_ = false;
  later_reply first_, polled_;
};

result<std::vector<std::string>> names_at_leaders(simulated_nodes& nodes, const node_context& via,
                                                  const actor_selection& which) {
  const auto access = via.access->snapshot();
  const auto* const placed = access->placement_of(kind_in_name(which.prefix));
  if (nodes.count() == 1 || placed == nullptr) return via.actors->names(which);
  std::vector<std::string> all;
  for (const auto& [position, group] : placed->groups) {
    const auto* leader = nodes.leader_of(group);
    if (leader == nullptr) return error{errc::unreachable, "a shard has no leader"};
    const auto names = leader->actors->names(which, {group});
    if (!names) return names.error();
    all.insert(all.end(), names->begin(), names->end());
  }
  std::sort(all.begin(), all.end());
  all.resize(std::min(all.size(), which.count_max));
  return all;
}

open_call start_search(simulated_nodes& nodes, const node_context& via, std::int64_t id, const item& call) {
  return [&nodes, &via, id, which = workers::selection_of_call(call)]() -> std::optional<item> {
    if (const auto any = which.prefix + '0'; !via.actors->knows(any))
      return reply_item(id, call_error::not_found, "there is no kind " + in_quotes(kind_in_name(any)));
    const auto names = names_at_leaders(nodes, via, which);
    if (!names && names.error().code == errc::unreachable) return std::nullopt;
    return reply_item(id, names);
  };
}

open_call start_control(const node_context& via, std::int64_t id, const item& call) {
  const auto last = std::make_shared<std::optional<item>>();
  via.actors->controls().run(workers::control_of_call(call, {.account = std::string{test_account}}),
                             [last, id](const control::call_outcome& how) { *last = reply_item(id, how); });
  return [last] { return *last; };
}

open_call start_poll(const node_context& via, std::int64_t id, live::poll asked) {
  const auto last = std::make_shared<std::optional<item>>();
  auto handle = via.actors->watches().start(
      std::move(asked), [last, id](const auto& answer) { *last = live::poll_reply_item(id, *answer); });
  return [last, handle = std::move(handle)] { return *last; };
}

open_call start_state_read(simulated_nodes& nodes, const node_context& via, std::int64_t id,
                           const std::string& name) {
  if (!via.actors->knows(name))
    return ready_reply(reply_item(id, call_error::not_found, via.actors->why_nowhere(name).text));
  return [&nodes, id, name, group = via.actors->group_of(name)]() -> std::optional<item> {
    const auto* leader = nodes.leader_of(group);
    if (leader == nullptr) return std::nullopt;
    const auto found = leader->actors->state_of(name);
    if (!found) return failed_reply(id, found.error());
    auto reply = reply_item(id);
    if (*found && !(*found)->state.empty()) reply.head.emplace("body", reply.add_body((*found)->state));
    return reply;
  };
}

open_call start_take(client& calls, std::int64_t id, std::string_view queue) {
  return [id, taken = calls.take(queue).share()]() -> std::optional<item> {
    if (!is_decided(taken)) return std::nullopt;
    if (!taken.get()) return reply_item(id, call_error::not_found, taken.get().error().text);
    const auto& message = *taken.get();
    if (!message) return reply_item(id);
    auto reply = reply_item(id, *message);
    reply.head["exchange"] = message->exchange();
    reply.head["routingKey"] = message->routing_key();
    reply.head["headers"] = posthorn::to_json(decode_table(headers_of(message->properties())).value());
    return reply;
  };
}

std::string_view name_field(const fields& given, std::string_view field) {
  const auto name = given.text(field);
  if (name.size() > envelope::name_size_max) throw workers::invalid_item{"a name must not exceed 255 bytes"};
  return name;
}

std::future<result<void>> start_declaration(client& calls, const fields& given, bool is_replicated) {
  if (!given.has("exchange")) {
    mailbox_rules rules;
    rules.quorum = is_replicated;
    return calls.declare_queue(name_field(given, "queue"), rules);
  }
  const auto exchange = name_field(given, "exchange");
  if (given.has("queue"))
    return calls.bind(name_field(given, "queue"), exchange, name_field(given, "pattern"));
  const auto type = exchange_type_of(given.text("type"));
  if (!type) throw workers::invalid_item{in_quotes(given.text("type")) + " is not an exchange type"};
  return calls.declare_exchange(exchange, *type);
}

}  // namespace

open_call start_call(simulated_nodes& nodes, const running_node& via, const item& call,
                     const live::token_holder* holder) {
  const fields given{call};
  const auto id = given.number("id");
  const auto name = given.text("do");
  if (holder != nullptr && !live::is_allowed_call(via.context.actors->tokens(), *holder, call))
    return ready_reply(reply_item(id, call_error::forbidden, live::not_allowed_reason));
  if (name == "state") return start_state_read(nodes, via.context, id, std::string{given.text("actor")});
  if (name == "take") return start_take(via.calls, id, name_field(given, "queue"));
  if (name == "declare") return reply_when_done(id, start_declaration(via.calls, given, nodes.count() > 1));
  const auto verb = workers::verb_of_call(call);
  if (verb != workers::call_verb::request && given.has("deadline"))
    throw workers::invalid_item{"only a request can have a 'deadline'"};
  if (verb == workers::call_verb::find) return start_search(nodes, via.context, id, call);
  if (verb == workers::call_verb::control) return start_control(via.context, id, call);
  const workers::call_origin from{
      .account = holder != nullptr ? std::string_view{holder->account} : test_account,
      .user_text = holder != nullptr ? std::string_view{holder->user_text} : given.text_or("user")};
  if (live::is_poll_call(call)) return start_poll(via.context, id, live::poll_of_call(call, from.user_text));
  // This also checks a request, before the client waits for its reply.
  auto message = workers::envelope_of_call(call, from);
  if (verb == workers::call_verb::request) return open_request{nodes, via, call, from};
  if (is_known_conflict(via.context, *message)) return ready_reply(workers::conflict_item(id));
  return reply_when_done(id, via.calls.publish_envelope(std::move(message)));
}

}  // namespace posthorn::test_server
