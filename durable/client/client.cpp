#include "durable/client/client.hpp"

#include "actors/simulation.hpp"
#include "actors/supervisor.hpp"
#include "actors/woken_together.hpp"
#include "base/json_text.hpp"
#include "broker/broker.hpp"
#include "broker/interfaces/metadata_log.hpp"
#include "broker/queues/queue.hpp"
#include "broker/queues/vhost.hpp"
#include "durable/client/blocked_publishes.hpp"
#include "durable/client/call_admission.hpp"
#include "durable/controls/core/control_hub.hpp"
#include "durable/encoding/known_types.hpp"
#include "durable/encoding/message_tree.hpp"
#include "durable/kinds/kind_table.hpp"
#include "durable/kinds/node_parts.hpp"
#include "durable/requests/call_envelope.hpp"
#include "durable/requests/call_table.hpp"
#include "durable/requests/request_port.hpp"
#include "durable/wait_reasons.hpp"
#include "mailbox/message/properties.hpp"
#include "mailbox/message/sender_stamp.hpp"
#include "mailbox/routing/queue_arguments.hpp"
#include "mailbox/routing/topic_arguments.hpp"
#include "persist/lmdb/fatal_signals.hpp"

#include <boost/container/small_vector.hpp>
#include <caf/send.hpp>

#include <algorithm>
#include <mutex>
#include <optional>
#include <random>
#include <unordered_map>

namespace posthorn {

namespace {

constexpr request_token deadlines_token = 0;  // of a message that the client sends itself
constexpr request_token unblock_token = 1;    // the same

template <class T>
std::future<result<T>> at_once(result<T> what) {
  std::promise<result<T>> made;
  made.set_value(std::move(what));
  return made.get_future();
}

// An activity ends the backlog that may have caused a memory alarm, so its calls pass that alarm.
alarm_passage passage_of_thread() noexcept {
  return message_in_progress::exists() ? alarm_passage::memory : alarm_passage::none;
}

}  // namespace

struct client::state : std::enable_shared_from_this<client::state> {
  explicit state(broker& b) : node{b} {}

  struct pending {
    std::promise<result<void>> sent;
    std::size_t mailboxes = 1;  // that have not answered
    bool rejected = false;
    bool is_replicated = false;        // one of them is
    std::uint64_t question = 0;        // the id of its call, if it waits for a reply
    bool needs_stamp = false;          // if its exchange routes it to an actor
    std::vector<node_number> homes{};  // of those mailboxes that live on other nodes
  };
  struct asked {
    std::promise<result<envelope_ptr>> answered;
    std::string to;
    std::chrono::milliseconds timeout{};
  };

  broker& node;
  std::unique_ptr<request_port> port;
  std::uint64_t sender = 0;  // of its messages to actors

  blocked_publishes blocked{node, [this](std::chrono::milliseconds delay) {
                              caf::delayed_anon_send(port->handle(), delay, reply{unblock_token, done{}});
                            }};

  std::mutex mutex;  // guards what follows; is never held during a post, which may call back at once
  std::uint64_t last_question = 0;
  request_token last_token = unblock_token;
  std::unordered_map<std::uint64_t, pending> sending;  // by number
  call_table<asked> asking;
  std::unordered_map<request_token, std::function<void(reply&)>> requests;

  std::future<result<void>> publish(std::string_view exchange, std::string_view key, const typed_message& m,
                                    std::string_view reply_to = "", std::string_view correlation = "",
                                    std::optional<std::chrono::milliseconds> deadline = std::nullopt) {
    if (exchange.size() > envelope::name_size_max || key.size() > envelope::name_size_max ||
        m.type.size() > envelope::name_size_max) {
      return at_once<void>(refused("a name must not exceed 255 bytes"));
    }
    if (m.body.size() > envelope::body_size_max) {
      return at_once<void>(refused("a message of " + std::to_string(m.body.size()) +
                                   " bytes exceeds the maximum message size of " +
                                   std::to_string(envelope::body_size_max)));
    }
    const bool is_json = m.format == body_format::json;
    if (const auto checked = is_json ? result<void>{} : check_tree(m.body); !checked) {
      return at_once<void>(
          refused("a message of type '" + readable_type(m.type) + "' " + checked.error().text));
    }
    if (exchange.empty()) {
      if (const auto known = kinds_of(node.context()).check_type(key, m.type); !known)
        return at_once<void>(known.error());
    }
    const bool is_ordered = exchange.empty() && reply_to.empty() && key.find('/') != std::string_view::npos;
    auto message = make_call_envelope({.exchange = exchange,
                                       .to = key,
                                       .type = m.type,
                                       .reply_to = reply_to,
                                       .correlation = correlation,
                                       .is_json = is_json,
                                       .stamp = {.sender = is_ordered ? sender : 0}},
                                      m.body);
    if (!deadline) return submit(std::move(message), correlation, /*needs_stamp=*/!exchange.empty());
    auto& context = node.context();
    constexpr std::chrono::milliseconds deadline_max = std::chrono::years{100};
    if (deadline->count() <= 0) return at_once<void>(refused("a deadline must be at least 1 ms"));
    auto limited = with_deadline(context, *context.actors_vhost.lock()->snapshot(), message,
                                 context.clock.date() + std::min(*deadline, deadline_max).count());
    return limited ? submit(std::move(*limited), correlation) : at_once<void>(limited.error());
  }

  std::future<result<void>> submit(envelope_ptr message, std::string_view correlation,
                                   bool needs_stamp = false) {
    pending entry;
    entry.needs_stamp = needs_stamp;
    entry.question = call_id_in(correlation);
    auto out = entry.sent.get_future();
    if (const auto vhost = node.context().actors_vhost.lock();
        blocked.admit(*vhost) || overtakes_alarm(node, *vhost, *message, passage_of_thread())) [[likely]] {
      send(*vhost, std::move(message), std::move(entry));
    } else {
      send_when_unblocked(message, std::move(entry));
    }
    return out;
  }

  void send_when_unblocked(const envelope_ptr& message, pending entry) {
    const auto kept = std::make_shared<pending>(std::move(entry));
    blocked.add(message->footprint(), [this, message, kept](const result<void>& verdict) {
      if (!verdict) return finish(*kept, verdict);
      const auto vhost = node.context().actors_vhost.lock();
      if (!vhost || node.context().stopping) return finish(*kept, refused("the node is stopping"));
      send(*vhost, message, std::move(*kept));
    });
  }

  void finish(pending& entry, const result<void>& verdict) {
    if (!verdict && entry.question != 0) fail(entry.question, verdict.error());
    entry.sent.set_value(verdict);
  }

  void send(vhost_port& vhost, envelope_ptr message, pending&& entry) {
    // A thread that is woken may preempt this one, which must hold no lock then.
    const woken_together at_the_end;
    auto& context = node.context();
    const auto lease = lease_of(context.schema);
    const auto where = vhost.snapshot();
    const auto* source = where->find_exchange(message->exchange());
    if (source == nullptr) {
      return finish(entry, refused("there is no exchange '" + std::string{message->exchange()} +
                                   "' to publish to: declare it first"));
    }
    const auto& exchange = source->definition.name;
    if (source->definition.internal) {
      return finish(
          entry, refused("the exchange '" + exchange + "' is internal: publish to one that is bound to it"));
    }
    publish_path path{{node, vhost, "the program", "", flow_end::program}, publisher_kind::program};
    publish_route route;
    const auto chance = exchange.empty() ? 0 : context.next_chance();
    if (const auto no = path.route(*where, *source, *message, message->routing_key(), chance, route))
      return finish(entry, refused(no->text));
    if (entry.needs_stamp &&
        std::ranges::any_of(route.queues, [](const queue_ptr& to) { return to->of_actor; }))
      message = with_stamp(message, {.sender = sender});
    context.mark_fan_out(message, route.queues.size());
    path.record(*message, route.queues, route.figures, {});
    path.flush();
    if (!route.queues.empty()) return post(message, route.queues, std::move(entry));
    if (exchange.empty()) return finish(entry, kinds_of(context).why_nowhere(message->routing_key()));
    if (lease == lease_state::held) return finish(entry, {});
    finish(entry,
           overloaded("the message reached no queue, but this node lags or has no majority, and may not know "
                      "all queues: publish it again"));
  }

  void post(const envelope_ptr& message, const std::vector<queue_ptr>& queues, pending&& entry) {
    boost::container::small_vector<std::shared_ptr<queue_port>, 4> targets;
    for (const auto& queue : queues) targets.push_back(receiving_port(node.context(), *queue));
    entry.mailboxes = targets.size();
    for (const auto& to : targets) {
      entry.is_replicated = entry.is_replicated || to->is_replicated();
      if (to->remote_home && !to->is_replicated()) entry.homes.push_back(*to->remote_home);
    }
    port->post({targets.data(), targets.size()}, message, [&](std::uint64_t number) {
      const std::lock_guard guard{mutex};
      sending.emplace(number, std::move(entry));
    });
  }

  [[nodiscard]] error why_rejected(const pending& entry) const {
    if (entry.homes.empty() && !entry.is_replicated)
      return overloaded("the mailbox is full and rejected the message");
    const auto& others = *node.context().others;
    for (const auto home : entry.homes) {
      if (others.is_up(home)) continue;
      return {errc::unreachable,
              "node '" + others.name_of(home) +
                  "' is down, and may or may not have the message: send it again when it is back"};
    }
    return overloaded(std::string{"a mailbox has not confirmed the message: it is full, or "} +
                      (entry.is_replicated
                           ? "no program with its kind runs, or no majority of its replicas answers and it "
                             "may have the message; see `posthorn cluster status`"
                           : "its node was down for a moment and may have the message"));
  }

  void on_settled(const settled& message) {
    boost::container::small_vector<decltype(sending)::node_type, 16> complete;
    std::unique_lock held{mutex};
    for (const auto& s : message.settlements) {
      for (auto n = s.first; n <= s.last; ++n) {
        const auto found = sending.find(n);
        if (found == sending.end()) continue;
        auto& entry = found->second;
        entry.rejected = entry.rejected || s.rejected;
        if (--entry.mailboxes == 0) complete.push_back(sending.extract(found));
      }
    }
    held.unlock();
    for (auto& one : complete) {
      auto& entry = one.mapped();
      finish(entry, entry.rejected ? result<void>{why_rejected(entry)} : result<void>{});
    }
  }

  // --- questions ---

  // `send_request(correlation)` publishes the request.
  template <class Send>
  std::future<result<envelope_ptr>> ask(std::string_view to, const Send& send_request,
                                        std::chrono::milliseconds timeout) {
    constexpr std::chrono::milliseconds timeout_max = std::chrono::years{100};
    // The clock's milliseconds are rounded down.
    const auto due = timer_now(node.context()) + std::min(timeout, timeout_max).count() + 1;
    std::unique_lock held{mutex};
    const auto question = ++last_question;
    auto out = asking.start(question, {std::promise<result<envelope_ptr>>{}, std::string{to}, timeout}, {}, 0)
                   .answered.get_future();
    held.unlock();
    auto sent = send_request(std::to_string(question));
    if (sent.wait_for(std::chrono::seconds{0}) == std::future_status::ready) {
      if (auto done = sent.get(); !done) fail(question, done.error());
    }
    // The deadline is set last, so that it cannot overtake a refusal.
    held.lock();
    asking.set_deadline(question, due);
    arm();
    return out;
  }

  // The caller holds the lock.
  void arm() {
    if (const auto delay = asking.take_timer(timer_now(node.context()), 1))
      caf::delayed_anon_send(port->handle(), std::chrono::milliseconds{*delay},
                             reply{deadlines_token, done{}});
  }

  void fail(std::uint64_t question, const error& why) {
    std::unique_lock held{mutex};
    const auto step = asking.reject(question);
    held.unlock();
    if (step) step.call->answered.set_value(why);
  }

  void on_answer(const envelope_ptr& message) {
    const auto question = call_id_in(correlation_id_of(message->properties()).value_or(""));
    std::unique_lock held{mutex};
    const auto step = asking.on_reply(question, message, 0);
    held.unlock();
    if (step) step.call->answered.set_value(message);
  }

  void on_deadline() {
    std::vector<asked> overdue;
    std::unique_lock held{mutex};
    asking.on_timer();
    const auto now = timer_now(node.context());
    while (const auto step = asking.next(now)) overdue.push_back(std::move(*step.call));
    arm();
    held.unlock();
    if (overdue.empty()) return;
    wait_reasons reasons{node.context()};
    const auto alarm = node.alarms().reason();
    for (auto& late : overdue) {
      late.answered.set_value(overloaded(with_wait_reason(
          "no answer of '" + late.to + "' came within " + std::to_string(late.timeout.count()) +
              " ms; it may still come, and is then dropped",
          alarm.empty() ? reasons.of(late.to) : "publishers are blocked: " + alarm)));
    }
  }

  // --- requests to queues and the vhost ---

  // `post(token)` sends the request.
  template <class T, class Take, class Post>
  std::future<result<T>> request(Take take, Post post) {
    auto promise = std::make_shared<std::promise<result<T>>>();
    auto out = promise->get_future();
    request_token token = 0;
    {
      const std::lock_guard guard{mutex};
      token = ++last_token;
      requests[token] = [promise, take](reply& what) {
        const auto* no = std::get_if<refusal>(&what.what);
        promise->set_value(no != nullptr ? result<T>{refused(no->text)} : take(what));
      };
    }
    post(token);
    return out;
  }

  template <class Command>
  std::future<result<void>> change(Command command) {
    if constexpr (requires { command.by; }) command.by = port->id();
    return request<void>([](reply&) { return result<void>{}; },
                         [&](request_token token) {
                           topology_request asked_for{port->handle(), token, std::move(command)};
                           node.context().actors_vhost.lock()->post(std::move(asked_for));
                         });
  }

  void on_reply(reply& what) {
    if (what.token == deadlines_token) return on_deadline();
    if (what.token == unblock_token) return blocked.retry();
    std::function<void(reply&)> take;
    {
      const std::lock_guard guard{mutex};
      const auto found = requests.find(what.token);
      if (found == requests.end()) return;
      take = std::move(found->second);
      requests.erase(found);
    }
    take(what);
  }
};

client::client(broker& node) : state_{std::make_shared<state>(node)} {
  auto& context = node.context();
  auto& s = *state_;
  std::random_device entropy;
  const auto run = context.simulated != nullptr ? context.simulated->choose(UINT64_MAX)
                                                : std::uint64_t{entropy()} << 32 | entropy();
  s.sender = sender_named(std::to_string(run));
  const auto take = [weak = std::weak_ptr<state>{state_}](const envelope_ptr& m) {
    if (const auto alive = weak.lock()) alive->on_answer(m);
  };
  s.port = std::make_unique<request_port>(
      context, run, reply_thread::any,
      request_port::listener{take, [&s](const settled& confirms) { s.on_settled(confirms); },
                             [&s](reply& what) { s.on_reply(what); }});
}

client::~client() {
  auto& s = *state_;
  s.blocked.release_all();
  s.port->stop();
  close_reply_mailbox(s.node.context(), s.port->address());
}

std::future<result<void>> client::send_raw(std::string_view to, const typed_message& m) {
  return state_->publish("", to, m);
}

std::future<result<void>> client::publish_raw(std::string_view exchange, std::string_view key,
                                              const typed_message& m) {
  return state_->publish(exchange, key, m);
}

std::future<result<envelope_ptr>> client::ask_raw(std::string_view to, const typed_message& m,
                                                  std::chrono::milliseconds deadline) {
  const auto send = [&](std::string_view id) {
    return state_->publish("", to, m, state_->port->address(), id);
  };
  return state_->ask(to, send, deadline);
}

std::future<result<envelope_ptr>> client::ask_raw(std::string_view to, const typed_message& m,
                                                  const ask_options& options) {
  const auto send = [&](std::string_view id) {
    return state_->publish("", to, m, state_->port->address(), id, options.deadline);
  };
  return state_->ask(to, send, options.timeout);
}

std::future<result<void>> client::publish_envelope(envelope_ptr message) {
  return state_->submit(std::move(message), "");
}

std::future<result<envelope_ptr>> client::ask_envelope(std::string_view to, const request_maker& make,
                                                       std::chrono::milliseconds deadline) {
  const auto send = [&](std::string_view id) {
    return state_->submit(make(state_->port->address(), id), id);
  };
  return state_->ask(to, send, deadline);
}

std::future<result<void>> client::declare_exchange(std::string_view name, exchange_type type,
                                                   const field_table& arguments) {
  posthorn::declare_exchange command;
  command.name = name;
  command.type = to_string(type);
  command.arguments = kafka::encode_arguments(arguments);
  command.durable = true;
  return state_->change(std::move(command));
}

std::future<result<void>> client::declare_queue(std::string_view name, const mailbox_rules& rules) {
  posthorn::declare_queue command;
  command.name = name;
  command.durable = true;
  std::string arguments;
  encode_table(arguments_of(rules), arguments);
  command.arguments = arguments.substr(4);  // without its length
  return state_->change(std::move(command));
}

std::future<result<void>> client::delete_exchange(std::string_view name) {
  return state_->change(posthorn::delete_exchange{std::string{name}, false});
}

std::future<result<void>> client::bind(std::string_view to, std::string_view exchange,
                                       std::string_view routing_key, const field_table& arguments) {
  posthorn::bind command;
  command.source = exchange;
  command.destination = to;
  command.routing_key = routing_key;
  command.arguments = kafka::encode_arguments(arguments);
  return state_->change(std::move(command));
}

std::future<result<void>> client::unbind(std::string_view from, std::string_view exchange,
                                         std::string_view routing_key, const field_table& arguments) {
  posthorn::unbind command;
  command.source = exchange;
  command.destination = from;
  command.routing_key = routing_key;
  command.arguments = kafka::encode_arguments(arguments);
  return state_->change(std::move(command));
}

std::future<result<std::string>> client::control(std::string_view operation, std::string_view arguments) {
  auto given = json_value(arguments);
  if (!given || !given->is_object())
    return at_once<std::string>(refused("the arguments of a control call must be a JSON object"));
  const auto promise = std::make_shared<std::promise<result<std::string>>>();
  auto out = promise->get_future();
  controls_of(state_->node.context())
      .run({std::string{operation}, std::move(given->get_object())}, [promise](
                                                                         const control::call_outcome& how) {
        promise->set_value(how.failure ? result<std::string>{how.failure->as_error()} : json_text(how.value));
      });
  return out;
}

std::future<result<envelope_ptr>> client::take(std::string_view queue) {
  auto& s = *state_;
  auto& context = s.node.context();
  const auto where = context.actors_vhost.lock()->snapshot();
  auto found = where->access_queue(queue, s.port->id());
  if (const auto* no = std::get_if<refusal>(&found)) return at_once<envelope_ptr>(refused(no->text));
  auto& port = port_of(*std::get<queue_ptr>(found));
  return s.request<envelope_ptr>(
      [&context, name = std::string{queue}](reply& what) -> result<envelope_ptr> {
        auto& one = std::get<fetched>(what.what).message;
        if (one) context.tracer.on_delivered(*one, name, "the program", false);
        return one ? one->message : envelope_ptr{};
      },
      [&](request_token token) {
        const auto holder = node_context::next_id<consumer_id>(context.last_consumer);
        port.post(fetch_message{s.port->handle(), s.port->id(), token, holder, false});
      });
}

}  // namespace posthorn
