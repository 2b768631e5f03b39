// A session's frames and channels, its requests, and its refusals.
#include "gateway/amqp091/session.hpp"

#include "base/readable_text.hpp"
#include "durable/wait_reasons.hpp"
#include "gateway/amqp091/connection.hpp"
#include "gateway/amqp091/wait_probe.hpp"

#include <algorithm>
#include <array>
#include <type_traits>
#include <utility>

namespace posthorn::amqp091 {

namespace {

reply_code code_of(refusal::kind why) noexcept {
  switch (why) {
    case refusal::kind::not_found: return reply_code::not_found;
    case refusal::kind::access_refused: return reply_code::access_refused;
    case refusal::kind::resource_locked: return reply_code::resource_locked;
    case refusal::kind::precondition_failed: return reply_code::precondition_failed;
    case refusal::kind::command_invalid: return reply_code::command_invalid;
    case refusal::kind::not_allowed: return reply_code::not_allowed;
    case refusal::kind::not_implemented: return reply_code::not_implemented;
    // 506 would close the whole connection, and with it consumers that could make room.
    case refusal::kind::resource_error: return reply_code::precondition_failed;
    case refusal::kind::internal_error: return reply_code::internal_error;
  }
  return reply_code::internal_error;
}

template <class... Methods>
struct one_of {
  template <class Method>
  static constexpr bool contains = (std::is_same_v<Method, Methods> || ...);
};

// The vhost answers these, and queue.declare unless it is passive.
using vhost_methods = one_of<method::exchange_declare, method::exchange_delete, method::exchange_bind,
                             method::exchange_unbind, method::queue_bind, method::queue_unbind>;

// `refuse_later` waits this long.
constexpr std::chrono::milliseconds refusal_delay{2};

std::uint32_t as_count(std::uint64_t count) noexcept {
  return static_cast<std::uint32_t>(std::min<std::uint64_t>(count, UINT32_MAX));
}

// True for methods that are not answered when all is well.
bool has_no_answer(method_id about) noexcept {
  return about == id_of<method::basic_publish> || about == id_of<method::basic_ack> ||
         about == id_of<method::basic_nack> || about == id_of<method::basic_reject> ||
         about == id_of<method::basic_recover_async>;
}

// Acknowledgements, heartbeats and closes mean the same under any metadata.
bool depends_on_metadata(const frame& f) noexcept {
  if (f.type != frame_type::method) return f.type != frame_type::heartbeat;
  const auto what = method_id_of(f.payload);
  return what.class_ == method::exchange_declare::class_id ||
         what.class_ == method::queue_declare::class_id || what == id_of<method::basic_publish> ||
         what == id_of<method::basic_consume> || what == id_of<method::basic_get>;
}

}  // namespace

session::session(connection& of, client_terms terms)
    : connection_{of},
      core_{of.client().session()},
      server_{of.client().server()},
      id_{of.client().id()},
      self_{of.client().self()},
      peer_{of.client().peer()},
      out_{of.client().out()},
      traffic_{core_.traffic()},
      permissions_{core_.permissions()},
      terms_{terms} {
  begin_input();
}

// --- input --------------------------------------------------------------------------------------------------------

void session::begin_input() {
  const auto received = connection_.client().bytes_received();
  if (std::exchange(bytes_seen_, received) != received) closed_last_ = 0;
  awaits_lease_ = core_.lease() == lease_state::awaited;
}

void session::on_frame(const frame& f) {
  if (awaits_lease_ && depends_on_metadata(f) && core_.waits_for_lease()) [[unlikely]]
    return;
  if (f.type == frame_type::method) [[likely]] {
    on_method(f.channel, f.payload);
    return;
  }
  if (f.type == frame_type::heartbeat) return connection_.on_heartbeat(f);
  auto* c = find_channel(f.channel);
  if (c == nullptr) {
    refuse_content();
  } else if (!c->closing) {
    f.type == frame_type::header ? on_content_header(*c, f.payload) : on_body(*c, f.payload);
  }
}

bool session::stall() {
  connection_.stall();
  return false;
}

bool session::is_running() const noexcept { return !connection_.is_leaving(); }

bool session::on_method(std::uint16_t number, bytes payload) {
  using part = content_in_progress::part;
  if (number != 0) {
    auto* c = find_channel(number);
    if (c != nullptr && !c->closing) {
      if (c->content.expected != part::none) [[unlikely]] {
        const bool header = c->content.expected == part::header;
        return connection_.refuse(
            reply_code::unexpected_frame,
            header ? "expected content header for class 60, got non content header frame instead"
                   : "expected content body, got non content body frame instead",
            method_id_of(payload));
      }
      // Messages and acknowledgements take this shorter way, without a variant.
      if (method::basic_publish publish; decode_publish(payload, publish)) return on_publish(*c, publish);
      if (method::basic_ack ack; requests_.empty() && decode_ack(payload, ack)) return on(*c, ack);
    }
  }
  auto decoded = decode_method(payload);
  if (!decoded) {
    const auto& e = decoded.error();
    return connection_.refuse(e.code, e.explanation, e.method);
  }
  const auto& m = *decoded;
  if (number == 0) return on_connection_method(m);
  if (must_wait(number, m)) return stall();
  return on_channel_method(number, m);
}

// The rule stands at "Order" in requests.hpp.
bool session::must_wait(std::uint16_t number, const any_method& m) const {
  if (requests_.empty()) return false;
  if (requests_.is_full()) return true;
  return std::visit(
      [&](const auto& typed) {
        using method_type = std::remove_cvref_t<decltype(typed)>;
        if constexpr (std::is_same_v<method_type, method::exchange_delete>) {
          // A cluster with older members guards a Kafka topic only in a request that follows no other.
          return typed.if_unused || !requests_.may_follow(request_kind::of_topology);
        } else if constexpr (vhost_methods::contains<method_type>) {
          return !requests_.may_follow(request_kind::of_topology);
        } else if constexpr (std::is_same_v<method_type, method::queue_declare>) {
          if (!typed.passive) return !requests_.may_follow(request_kind::of_topology);
          return !requests_.may_follow(request_kind::of_queue) || !is_at_hand(number, typed.queue);
        } else if constexpr (std::is_same_v<method_type, method::queue_delete>) {
          return typed.if_unused || typed.if_empty || !requests_.may_follow(request_kind::of_queue) ||
                 !is_at_hand(number, typed.queue);
        } else if constexpr (std::is_same_v<method_type, method::queue_purge>) {
          return !requests_.may_follow(request_kind::of_queue) || !is_at_hand(number, typed.queue);
        } else {
          return true;
        }
      },
      m);
}

// --- the connection -----------------------------------------------------------------------------------------------

bool session::on_connection_method(const any_method& m) {
  const bool closes = std::holds_alternative<method::connection_close>(m);
  if (!closes && !std::holds_alternative<method::connection_update_secret>(m)) {
    return connection_.refuse(reply_code::channel_error, "unexpected method in connection state running",
                              method_id_of(m));
  }
  if (!requests_.empty() || core_.has_commits()) return stall();
  if (!closes) return on_new_secret(std::get<method::connection_update_secret>(m).new_secret);
  on_close();
  return false;
}

void session::on_close() {
  send_refusals();
  bool waits = core_.has_exclusive_queues();
  for (auto& [number, c] : channels_) waits |= leave_auto_delete_queues(*c);
  if (!waits) return connection_.on_client_close();
  // The connection's exclusive queues are gone before the client hears that it is closed [amqp 6].
  constexpr auto about = id_of<method::connection_close>;
  if (core_.has_exclusive_queues()) requests_.add(0, about, false, request_kind::alone);
  requests_.last().about = about;
  release_everything(requests_.last().token, "it closed its connection");
  connection_.stall();
}

request_token session::end(bool waits, std::string_view why) {
  const auto token = waits && core_.has_exclusive_queues() ? requests_.new_token() : request_token{0};
  release_everything(token, why);
  send_refusals();
  core_.end(why);
  return token;
}

void session::abandon(std::string_view why) {
  for (const auto& entry : channels_) {
    core_.drop_gathered();
    connection_.client().attempt([&] { release(*entry.second, why); });
  }
  core_.abandon(why);
  count_closed_channels(channels_.size());
  channels_.clear();
}

// Ends every channel, and deletes the exclusive queues. With a token, the vhost answers when they are gone.
void session::release_everything(request_token token, std::string_view why) {
  for (auto& [number, c] : channels_) release(*c, why);
  if (!channels_.empty()) count_closed_channels(channels_.size());
  channels_.clear();
  if (core_.has_exclusive_queues()) core_.delete_exclusive_queues(token);
}

// --- channels -----------------------------------------------------------------------------------------------------

channel* session::find_channel(std::uint16_t number) {
  if (found_last_ != nullptr && found_last_->number == number) [[likely]]
    return found_last_;
  const auto found = channels_.find(number);
  return found_last_ = found == channels_.end() ? nullptr : found->second.get();
}

bool session::on_channel_method(std::uint16_t number, const any_method& m) {
  auto* c = find_channel(number);
  if (c != nullptr && c->closing) {  // [amqp 73]
    if (!refusals_.empty() && (std::holds_alternative<method::channel_close>(m) ||
                               std::holds_alternative<method::channel_close_ok>(m))) {
      send_refusals();
    }
    if (std::holds_alternative<method::channel_close_ok>(m)) {
      channels_.erase(number);
      count_closed_channels(1);
    } else if (std::holds_alternative<method::channel_close>(m)) {
      send(number, method::channel_close_ok{});
    }
    return true;
  }
  if (std::holds_alternative<method::channel_open>(m)) {
    if (c != nullptr) {
      return connection_.refuse(reply_code::channel_error, "second 'channel.open' seen", method_id_of(m));
    }
    if (terms_.channel_max != 0 &&
        channels_.size() >= terms_.channel_max) {  // whatever their numbers [amqp 72]
      return connection_.refuse(reply_code::not_allowed, "number of channels opened (" +
                                                             std::to_string(channels_.size()) +
                                                             ") has reached the negotiated channel_max (" +
                                                             std::to_string(terms_.channel_max) + ")");
    }
    if (const auto* who = permissions_.who()) {
      if (const auto full = server_.counts.open_channel(*who, core_.account())) {  // [amqp 70]
        return connection_.refuse(reply_code::not_allowed, full->text);
      }
    }
    on_channel_open(number);
    return true;
  }
  if (c == nullptr) {
    if (std::holds_alternative<method::channel_close_ok>(m)) return true;
    if (std::holds_alternative<method::channel_close>(m) && number == closed_last_) {
      send(number, method::channel_close_ok{});  // two threads of the client have closed it
      return true;
    }
    return connection_.refuse(reply_code::channel_error, "expected 'channel.open'", method_id_of(m));
  }
  return std::visit(
      [&](const auto& typed) {
        using method_type = std::remove_cvref_t<decltype(typed)>;
        if constexpr (requires { typed.arguments; }) {
          if (const auto valid = check_table(typed.arguments); !valid) {
            return connection_.refuse(reply_code::syntax_error, valid.error().text, id_of<method_type>);
          }
        }
        if constexpr (std::is_same_v<method_type, method::channel_close>) {
          on_channel_close(*c);
          return true;
        } else if constexpr (requires { on(*c, typed); }) {
          return on(*c, typed);
        } else if constexpr (std::is_same_v<method_type, method::basic_cancel_ok> ||
                             std::is_same_v<method_type, method::channel_flow_ok>) {
          return true;  // [amqp 40]
        } else {
          return connection_.refuse(reply_code::command_invalid, "unimplemented method", id_of<method_type>);
        }
      },
      m);
}

void session::on_channel_open(std::uint16_t number) {
  auto& made = *channels_.emplace(number, std::make_unique<channel>()).first->second;
  made.number = number;
  server_.channels.fetch_add(1, std::memory_order_relaxed);
  server_.node.context().figures.add(node_event::channel_opened);
  core_.open_channel(made);
  tell("channel.created", made);
  send(number, method::channel_open_ok{});
}

void session::on_channel_close(channel& c) {
  const auto number = c.number;
  const bool waits = leave_auto_delete_queues(c);
  release(c, "it closed its channel");
  channels_.erase(number);
  closed_last_ = number;
  count_closed_channels(1);
  if (!waits) return send(number, method::channel_close_ok{});
  requests_.last().about = id_of<method::channel_close>;
  requests_.last().channel = number;
}

void session::count_closed_channels(std::size_t count) {
  found_last_ = nullptr;
  server_.channels.fetch_sub(count, std::memory_order_relaxed);
  server_.counts.close_channels(core_.account(), count);
  server_.node.context().figures.add(node_event::channel_closed, count);
}

// An auto-delete queue is gone before the client hears that its last consumer is [amqp 16], as after basic.cancel.
bool session::leave_auto_delete_queues(channel& c) {
  bool waits = false;
  for (const auto& h : c.holders) {
    if (!h.in_use || !h.consuming || h.takes_replies() || !h.queue->auto_delete) continue;
    auto& r = ask(c, id_of<method::basic_cancel>, true);
    r.channel = 0;  // nobody waits for this one
    port_of(*h.queue).post(cancel_consumer{self_, r.token, h.id});
    waits = true;
  }
  return waits;
}

// Ends all that the channel has with queues, transactions and replies.
void session::release(channel& c, std::string_view why) {
  if (c.tx != nullptr) drop_transaction(c);
  if (c.replies != nullptr) stop_replies(c);
  core_.close_channel(c, why);
  tell("channel.closed", c);
  c.consumers.clear();
}

// --- refusing -----------------------------------------------------------------------------------------------------

bool session::refuse(const channel& c, method_id about, const refusal& why) {
  core_.note_refusal(why);
  const auto code = code_of(why.why);
  if (closes_connection(code)) return connection_.refuse(code, why.text, about);
  return refuse_channel(c.number, code, why.text, about);
}

// True: the connection goes on.
bool session::refuse_channel(std::uint16_t number, reply_code code, std::string_view why, method_id about) {
  auto* c = find_channel(number);
  if (c == nullptr || c->closing) return true;
  connection_.log(node_context::severity::info,
                  "connection " + peer_ + ", channel " + std::to_string(number) +
                      " closed: " + std::string{reply_name(code)} + " - " + std::string{why});
  release(*c, why);
  c->closing = true;
  c->content = {};
  const auto text = reply_text(code, why);
  const method::channel_close refusal{code, text, about.class_, about.method};
  if (has_no_answer(about)) {
    refuse_later(number, refusal);
  } else {
    send(number, refusal);
  }
  return true;
}

// A client that publishes or acknowledges hears of a refusal a moment later. Clients go on to a method that has an answer, and
// expect that one to fail; a client that hears of the refusal before it has sent the method fails at once, in another way.
// RabbitMQ needs a millisecond to refuse. When we needed 0.1, tests with its own client for Java failed 11 times of 40.
void session::refuse_later(std::uint16_t number, const method::channel_close& refusal) {
  const bool is_armed = !refusals_.empty();
  encode(number, refusal, refusals_);
  if (is_armed) return;
  connection_.send_refusals_after(refusal_delay);
}

void session::send_refusals() {
  out_.append(refusals_.data(), refusals_.size());
  buffer{}.swap(refusals_);
}

bool session::refuse_content() {
  return connection_.refuse(reply_code::unexpected_frame,
                            "expected method frame, got non method frame instead");
}

// --- asking and being answered --------------------------------------------------------------------------------------

request& session::ask(channel& c, method_id about, bool no_wait, request_kind kind) {
  core_.send_gathered();  // publishes and answers that came before take effect before
  connection_.client().worker().turn.spend(8);
  return requests_.add(c.number, about, no_wait, kind);
}

bool session::ask_vhost(channel& c, method_id about, bool no_wait,
                        decltype(topology_request::command) command) {
  const auto* declare = std::get_if<posthorn::declare_queue>(&command);
  const auto declared = declare != nullptr ? declare->name : std::string{};
  if (const auto no = core_.request(std::move(command), reply_to(requests_.last_token() + 1)))
    return refuse_access(c, about, *no);
  requests_.add(c.number, about, no_wait, request_kind::of_topology).name = declared;
  if (!declared.empty()) c.last_queue = declared;
  return true;
}

gateway::reply_handler session::reply_to(request_token token) {
  return [this, token](reply& message) {
    message.token = token;
    on(message);
  };
}

void session::on(reply& message) {
  auto* asked = requests_.find(message.token);
  if (asked == nullptr) return;
  if (const auto* declared = std::get_if<queue_declared>(&message.what);
      declared != nullptr && !declared->created && declared->queue != nullptr && !asked->no_wait) {
    // It was there before: how many messages and consumers it has, only it knows.
    port_of(*declared->queue).post(inspect_queue{self_, asked->token});
    return;
  }
  requests_.set_answer(*asked, std::move(message));
  while (auto* first = requests_.first_answered()) {
    auto answered = std::move(*first->answered);
    first->answered.reset();
    answer(*first, answered);
    requests_.pop();
    if (!is_running()) return;
  }
}

bool session::refuse_access(channel& c, method_id about, const refusal& why) {
  if (!requests_.empty()) return stall();
  return refuse(c, about, why);
}

// Returns true once the token is accepted. Until then, its frame stays in the input.
bool session::renew_token(std::string_view token) {
  if (renewal_ == renewal::accepted) {
    renewal_ = renewal::none;
    return true;
  }
  if (std::exchange(renewal_, renewal::checking) == renewal::checking) return false;
  core_.renew_token(std::string{token}, [this](const std::optional<gateway::open_refusal>& no) {
    if (no) {
      connection_.refuse(reply_code::not_allowed, no->text, id_of<method::connection_update_secret>);
    } else {
      renewal_ = renewal::accepted;
    }
  });
  return false;
}

// The secret is checked only if the client has logged in with a token [amqp 77].
bool session::on_new_secret(std::string_view given) {
  if (core_.has_token() && !renew_token(given)) return stall();
  const auto about = id_of<method::connection_update_secret>;
  core_.follow_permissions();
  if (!permissions_.may_open()) {
    // RabbitMQ gives the same text as when a vhost is opened.
    return connection_.refuse(reply_code::not_allowed,
                              vhost_refused(core_.vhost()->name(), core_.user()).text, about);
  }
  send(0, method::connection_update_secret_ok{});
  return true;
}

bool session::on(channel& c, const method::channel_flow& m) {
  if (!m.active)
    return connection_.refuse(reply_code::not_implemented, "active=false", id_of<method::channel_flow>);
  send(c.number, method::channel_flow_ok{true});
  return true;
}

void session::answer_wait_probe(const channel& c, std::string_view name) {
  static constexpr std::array<std::byte, 2> no_properties{};
  const auto& node = server_.node.context();
  const auto& may = permissions_->permissions();
  const bool may_know = may.allows(permission::write, "amq.default") || may.allows(permission::write, name) ||
                        may.allows(permission::read, name);
  wait_reasons reasons{node, core_.vhost()};
  const auto reason = may_know ? reasons.of(name) : std::string{};
  const auto outage = node.outage.load();
  const bool should_leave =
      outage == node_context::outage_kind::disk_hangs ||
      (outage == node_context::outage_kind::no_majority && !reasons.why_unreachable(name).empty());
  encode_with_content(
      c.number,
      method::basic_return{should_leave ? reply_code::connection_forced : reply_code::reply_success,
                           cut_between_characters(reason, envelope::name_size_max), wait_probe_prefix, name},
      bytes{no_properties}, bytes{}, terms_.frame_max, out_);
}

bool session::on(channel& c, const method::access_request& m) {
  if (m.realm.starts_with(wait_probe_prefix)) answer_wait_probe(c, m.realm.substr(wait_probe_prefix.size()));
  send(c.number, method::access_request_ok{1});  // [amqp 23]
  return true;
}

void session::answer(const request& r, reply& message) {
  if (r.about == id_of<method::connection_close>) {
    // The input stops at the close, which is read again and answered then.
    return connection_.on_client_close();
  }
  if (r.about == id_of<method::channel_close>) return send(r.channel, method::channel_close_ok{});
  auto* c = find_channel(r.channel);
  if (c == nullptr || c->closing) return;
  if (auto* refused = std::get_if<refusal>(&message.what)) {
    refuse(*c, r.about, *refused);
    return;
  }
  const auto answer_with = [&](const auto& ok) {
    if (!r.no_wait) send(r.channel, ok);
  };
  switch (packed(r.about)) {
    case packed(id_of<method::exchange_declare>): return answer_with(method::exchange_declare_ok{});
    case packed(id_of<method::exchange_delete>): return answer_with(method::exchange_delete_ok{});
    case packed(id_of<method::exchange_bind>): return answer_with(method::exchange_bind_ok{});
    case packed(id_of<method::exchange_unbind>): return answer_with(method::exchange_unbind_ok{});
    case packed(id_of<method::queue_bind>): return answer_with(method::queue_bind_ok{});
    case packed(id_of<method::queue_unbind>): return answer_with(method::queue_unbind_ok{});
    case packed(id_of<method::queue_declare>): {
      queue_counts counts;  // a new queue has no messages and no consumers
      if (const auto* told = std::get_if<queue_counts>(&message.what)) counts = *told;
      return answer_with(
          method::queue_declare_ok{r.name, as_count(counts.ready), as_count(counts.consumers)});
    }
    case packed(id_of<method::queue_purge>):
      return answer_with(method::queue_purge_ok{as_count(std::get<messages_removed>(message.what).count)});
    case packed(id_of<method::queue_delete>):
      return answer_with(method::queue_delete_ok{as_count(std::get<messages_removed>(message.what).count)});
    case packed(id_of<method::basic_consume>): return answer_with(method::basic_consume_ok{r.name});
    case packed(id_of<method::basic_qos>): return answer_with(method::basic_qos_ok{});
    case packed(id_of<method::basic_cancel>): {
      c->consumers.erase(r.name);
      return answer_with(method::basic_cancel_ok{r.name});
    }
    case packed(id_of<method::basic_get>): return on_fetched(*c, r, std::get<fetched>(message.what));
    default: return;
  }
}

}  // namespace posthorn::amqp091
