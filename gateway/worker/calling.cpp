#include "gateway/worker/calling.hpp"

#include "access/service_rights.hpp"
#include "base/json_text.hpp"
#include "base/readable_text.hpp"
#include "broker/interfaces/requests.hpp"
#include "broker/queues/topology/scheduled_delivery.hpp"
#include "durable/actor_registry.hpp"
#include "durable/controls/core/control_hub.hpp"
#include "durable/turns/recorded_replies.hpp"
#include "durable/turns/typed_kind.hpp"
#include "durable/wait_reasons.hpp"
#include "gateway/worker/effect_rights.hpp"

#include <algorithm>

namespace posthorn::worker_gateway {

using workers::call_error;
using workers::reply_item;

namespace {

call_error call_error_of(refusal::kind why) noexcept {
  if (why == refusal::kind::not_found) return call_error::not_found;
  if (why == refusal::kind::access_refused) return call_error::forbidden;
  return why == refusal::kind::resource_error ? call_error::unavailable : call_error::invalid;
}

std::string_view type_property_of(const envelope& message) {
  return text_property(message.properties(), property::type).value_or("");
}

// Returns a message that fetches the reply again without a second effect, or null if there is none.
envelope_ptr repetition_of(const node_context& node, const topology& where, const envelope_ptr& request) {
  const auto to = request->routing_key();
  if (where.find_queue(to) != nullptr || is_name_of_router(to)) return nullptr;
  const auto kind = node.actors->find_kind(kind_in_name(to));
  const auto type = type_property_of(*request);
  const bool is_harmless = type == requests::join_type || (kind && kind->is_query(type));
  return is_harmless ? request : workers::poll_for_reply(*request);
}

// Returns the call with its `typeId` as the type, or nullopt unless its receiver has several structs of that name.
std::optional<workers::item> routed_by_type_id(const node_context& node, const workers::item& call) {
  const workers::fields given{call};
  const auto id = given.text_or("typeId"), to = given.text_or("to");
  if (id.empty() || to.find('/') == std::string_view::npos) return std::nullopt;
  const auto kind = node.actors->find_kind(kind_in_name(to));
  if (!kind || !is_routed_by_id(*kind, given.text_or("type"), id)) return std::nullopt;
  std::optional out{call};
  out->head["type"] = id;
  return out;
}

}  // namespace

calling::calling(gateway::connection& client, item_output& out, actor_searches& searches, const caller& by)
    : client_{client},
      session_{client.session()},
      channel_{session_.channel()},
      node_{client.server().node.context()},
      out_{out},
      searches_{searches},
      account_{by.account},
      user_text_{by.user_text},
      wants_reasons_{by.wants_reasons},
      is_stranger_{by.is_stranger},
      opened_at_{by.opened_at} {
  channel_.confirming = channel_.explains_rejections = true;
  session_.consume_replies(channel_, "replies");
  channel_.replies->size_max = replies_size_max;
}

bool calling::receive(const workers::item& call) {
  const workers::fields given{call};
  const auto id = given.number("id");
  if (!leaves_because_.empty()) return true;
  try {
    const auto verb = workers::verb_of_call(call);
    if (verb != workers::call_verb::request && given.has("deadline"))
      throw workers::invalid_item{"only a request can have a 'deadline'"};
    if (verb != workers::call_verb::find && verb != workers::call_verb::control) return receive_message(call);
    // Control calls share the limit of searches.
    if (search_count_ == searches_max) {
      client_.stall();
      return false;
    }
    if (search_count_ == 0) searching_since_ = node_.now();
    verb == workers::call_verb::control ? start_control(id, call) : start_search(id, call);
  } catch (const workers::invalid_item& wrong) {
    out_.send(reply_item(id, call_error::invalid, wrong.what()));
  }
  return true;
}

// --- alarms -------------------------------------------------------------------------------------------------------

bool calling::receive_message(const workers::item& call) {
  if (!start_deferred()) return false;
  if (is_blocked_by_alarm(call)) return defer(call);
  if (!admit()) return false;
  start_message(call);
  return true;
}

bool calling::admit() {
  if (!session_.traffic().is_full() && !client_.is_congested() && session_.admit_despite_alarm()) return true;
  client_.stall();
  return false;
}

bool calling::is_blocked_by_alarm(const workers::item& call) {
  const auto& alarm = session_.alarm();
  if (alarm.empty()) return false;
  const workers::fields given{call};
  auto passage = given.text("do") == "publish" ? alarm_passage::none
                                               : alarm_passage_of(node_, session_.snapshot(),
                                                                  given.text_or("to"), given.text_or("type"));
  // The steps of a worker end the backlog that may have caused a memory alarm.
  if (given.flag("fromWorker") && !is_stranger_ && may_serve())
    passage = std::max(passage, alarm_passage::memory);
  return !passes_alarm(alarm, passage);
}

// Returns true if the user may serve any service.
bool calling::may_serve() {
  if (node_.now() < may_serve_until_) return may_serve_;
  may_serve_until_ = node_.now() + rights_check_period;
  const auto access = client_.server().node.access();
  may_serve_ = std::ranges::any_of(access->services(), [this](const auto& named) {
    const auto& service = named.second;
    const auto* const release = service.find_release(service.current);
    return release != nullptr && !check_manifest_rights(*session_.permissions().operator->(), *release,
                                                        &service, session_.snapshot());
  });
  return may_serve_;
}

bool calling::defer(const workers::item& call) {
  session_.defer_for_alarm();
  if (deferred_size_ >= deferred_size_max) {
    client_.stall();
    return false;
  }
  // The copy must not keep the memory of its whole frame.
  deferred_call entry{{boost::json::object{call.head, boost::json::storage_ptr{}}, call.bodies},
                      node_.clock.date()};
  entry.size = deferred_call_cost + json_text(call.head).size() + bodies_size(call);
  deferred_size_ += entry.size;
  deferred_.push_back(std::move(entry));
  arm_timer();
  return true;
}

// A deferred call has passed `is_blocked_by_alarm` before, so that does not throw here.
bool calling::start_deferred() {
  if (const auto& alarm = session_.alarm(); alarm != deferred_by_) {
    for (auto one = deferred_.begin(); one != deferred_.end();) {
      if (is_blocked_by_alarm(one->call)) {
        ++one;
        continue;
      }
      if (!admit()) return false;
      start_message(one->call, one->received_at);
      deferred_size_ -= one->size;
      one = deferred_.erase(one);
    }
    deferred_by_ = alarm;
  }
  if (!deferred_.empty()) session_.defer_for_alarm();
  return true;
}

// --- starting calls -----------------------------------------------------------------------------------------------

void calling::start_message(const workers::item& call, std::optional<std::int64_t> received_at) {
  const workers::fields given{call};
  const auto id = given.number("id");
  try {
    const auto routed = routed_by_type_id(node_, call);
    if (workers::verb_of_call(call) == workers::call_verb::request)
      return start_request(id, routed ? *routed : call, received_at);
    start_send(id, routed ? *routed : call);
  } catch (const workers::invalid_item& wrong) {
    out_.send(reply_item(id, call_error::invalid, wrong.what()));
  }
}

// At the limit, a request is refused. If it stalled the input, it could block the signal that the others wait for.
void calling::start_request(std::int64_t id, const workers::item& call,
                            std::optional<std::int64_t> received_at) {
  if (requests_.size() == requests_max || requests_size_ >= requests_size_max)
    return out_.send(reply_item(id, call_error::unavailable, "this connection has too many open requests"));
  const auto within = workers::fields{call}.number_or("within");
  const auto number = channel_.published.last() + 1;
  open_request request{id, workers::envelope_of_call(call, {account_, channel_.replies->address,
                                                            std::to_string(number), user_text_})};
  if (const workers::fields given{call}; given.has("deadline")) {
    auto limited = with_deadline(node_, session_.snapshot(), request.message,
                                 received_at.value_or(node_.clock.date()) + given.number("deadline"),
                                 given.flag("defaultDeadline"));
    if (!limited) throw workers::invalid_item{limited.error().text};
    request.message = std::move(*limited);
  }
  if (const auto no = publish(request.message)) return refuse(id, *no);
  const auto now = node_.now();
  wait_terms terms;
  if (within != 0) terms.deadline = now + within;
  if (within != 0 && wants_reasons_) terms.explain_at = terms.deadline - std::min(within / 2, explain_ahead);
  // Unanswered polls wait in the actor's mailbox, so their delay doubles without a limit.
  if (node_.others != nullptr) terms.delay_min = first_poll_delay;
  if (follows_leader(*request.message)) terms.delay_max = first_poll_delay;
  requests_size_ += request.message->footprint();
  requests_.start(number, std::move(request), terms, now);
  arm_timer();
}

void calling::start_send(std::int64_t id, const workers::item& call) {
  const workers::call_origin from{.account = account_, .user_text = user_text_};
  auto message = workers::envelope_of_call(call, from);
  if (workers::fields{call}.has("key") && !check_actor_rights(*message) && is_known_conflict(node_, *message))
    return out_.send(workers::conflict_item(id));
  std::string receiver{message->exchange().empty() ? message->routing_key() : ""};
  const auto stamp = stamp_of(message->properties());
  const auto now = node_.now();
  if (refused_.must_wait(stamp, now))
    return out_.send(
        reply_item(id, call_error::unavailable,
                   "an earlier send waits, because the receiver's mailbox is full or cannot be reached"));
  if (const auto no = publish(std::move(message))) {
    if (no->why == refusal::kind::resource_error) refused_.on_refused(stamp, now);
    return refuse(id, *no);
  }
  sends_.push_back({channel_.published.last(), id, now, std::move(receiver), stamp});
  arm_timer();
}

void calling::start_search(std::int64_t id, const workers::item& call) {
  auto which = workers::selection_of_call(call);
  if (!session_.permissions()->permissions().allows(permission::read, which.prefix))
    return refuse(id, missing_right("read", which.prefix, session_.user()));
  if (!node_.actors->knows(which.prefix + '0'))
    return refuse(id,
                  {refusal::kind::not_found, "there is no kind " + in_quotes(kind_in_name(which.prefix))});
  ++search_count_;
  searches_.start(node_, std::move(which),
                  [this, id, to = client_.handle()](actor_searches::found_names found) {
                    to.post([this, id, names = std::move(found)] {
                      --search_count_;
                      searching_since_ = node_.now();
                      if (!names) unavailable_at_ = searching_since_;
                      out_.send(reply_item(id, names));
                    });
                  });
}

void calling::start_control(std::int64_t id, const workers::item& call) {
  const auto& may = session_.permissions();
  if (may.who() == nullptr) return out_.send(reply_item(id, call_error::forbidden, "the user was deleted"));
  const auto asked =
      workers::control_of_call(call, {std::make_shared<const user>(*may.who()), may->shared(), account_});
  ++search_count_;
  node_.actors->controls().run(asked, [this, id, to = client_.handle()](const control::call_outcome& how) {
    to.post([this, last = reply_item(id, how)] {
      --search_count_;
      searching_since_ = node_.now();
      out_.send(last);
    });
  });
}

// --- routing ------------------------------------------------------------------------------------------------------

std::optional<refusal> calling::publish(envelope_ptr message) {
  if (auto no = session_.check_message(message->properties(), message->body().size())) return no;
  const bool is_for_actor =
      message->exchange().empty() && session_.snapshot().find_queue(message->routing_key()) == nullptr;
  if (auto no = is_for_actor ? route_to_actor(*message) : session_.route(channel_, message)) return no;
  session_.forward(channel_, std::move(message), channel_.route.queues);
  return std::nullopt;
}

// `broker_session::route` would require write on the default exchange, and reject a key that is scoped to its user.
std::optional<refusal> calling::route_to_actor(const envelope& message) {
  if (auto no = check_actor_rights(message)) return no;
  const auto name = message.routing_key();
  auto found = find_actor_mailbox(node_, *session_.vhost(), name);
  if (!found && !is_internal_actor(name) &&
      (session_.lease() != lease_state::held || node_.actors->knows(name)))
    return refusal{refusal::kind::resource_error,
                   with_wait_reason(in_quotes(name) + " cannot be reached now", outage_reason(node_))};
  if (!found) return refusal{refusal::kind::not_found, node_.actors->why_nowhere(name).text};
  auto& route = channel_.route;
  route.version = 0;
  route.replies = {};
  route.figures = session_.snapshot().find_exchange("")->figures;
  route.queues.clear();
  if (is_scheduled(message.properties())) return route_scheduled(*session_.vhost(), route.queues);
  route.queues.push_back(std::move(found));
  return std::nullopt;
}

std::optional<refusal> calling::check_actor_rights(const envelope& message) {
  const auto& may = session_.permissions();
  const auto name = message.routing_key(), type = type_property_of(message);
  if (!requests::is_run_query(type) && !may_send_to_actor(may, node_, name))
    return missing_right("write", name, session_.user());
  if (!type.starts_with("posthorn.") || type == requests::poll_type || type == requests::join_type ||
      type == requests::start_type)
    return std::nullopt;
  return may.sends(node_, session_.snapshot())
      .check({{std::string{name}}}, "", without_private_key(envelope_ptr{&message})->properties());
}

// --- replies ------------------------------------------------------------------------------------------------------

void calling::refuse(std::int64_t id, const refusal& why) {
  if (why.why == refusal::kind::resource_error) unavailable_at_ = node_.now();
  out_.send(reply_item(id, call_error_of(why.why), why.text));
}

workers::item calling::rejection(std::int64_t id, std::uint64_t number, std::string_view receiver) {
  if (channel_.rejection_of(number).is_full)
    return reply_item(id, call_error::unavailable, "the receiver's mailbox is full");
  unavailable_at_ = node_.now();
  const auto reason = receiver.empty() ? outage_reason(node_) : wait_reasons{node_}.why_unreachable(receiver);
  return reply_item(id, call_error::unavailable,
                    with_wait_reason("the receiver cannot store messages now", reason));
}

void calling::on_settled(std::uint64_t last, std::span<const std::uint64_t> rejected) {
  for (const auto number : rejected) {
    if (const auto step = requests_.reject(number))
      finish(*step.call, rejection(step.call->id, number, step.call->message->routing_key()));
  }
  for (; !sends_.empty() && sends_.front().number <= last; sends_.pop_front()) {
    const auto& [number, id, sent_at, receiver, stamp] = sends_.front();
    const bool is_rejected = std::ranges::binary_search(rejected, number);
    if (is_rejected) refused_.on_refused(stamp, node_.now());
    out_.send(is_rejected ? rejection(id, number, receiver) : reply_item(id));
  }
  if (sends_.empty() && !leaves_because_.empty()) client_.handle().post([this] { leave(); });
}

void calling::on_reply(const envelope& message) {
  const auto reply = requests::call::of(message.properties());
  const auto number = call_id_in(reply.correlation);
  if (reply.is_pending()) return requests_.on_pending(number, node_.now());
  if (const auto step = requests_.on_reply(number, envelope_ptr{&message}, node_.now()))
    finish(*step.call, reply_item(step.call->id, message));
}

void calling::finish(const open_request& ended, const workers::item& last) {
  out_.send(last);
  requests_size_ -= ended.message->footprint();
}

// --- timeouts and lost replies ------------------------------------------------------------------------------------

// A wait for a run's result may last for days, and each repetition costs a turn. So it is repeated only once for each
// leader.
bool calling::follows_leader(const envelope& request) const {
  return node_.others != nullptr && type_property_of(request) == requests::join_type;
}

void calling::poll(const request_step& due, std::int64_t now) {
  if (session_.traffic().is_full() || client_.is_congested())
    return requests_.postpone(due.id, now + first_poll_delay);
  const auto& request = due.call->message;
  const bool is_once = follows_leader(*request);
  const auto leader = is_once ? node_.actors->home_of_kind(request->routing_key()) : std::nullopt;
  if (is_once && !requests_.is_new_leader(due.id, leader)) return requests_.on_repeated(due.id, now, leader);
  auto message = repetition_of(node_, session_.snapshot(), request);
  if (!message) return;
  if (session_.is_blocked() &&
      (session_.alarm().empty() ||
       !passes_alarm(session_.alarm(), alarm_passage_of(node_, session_.snapshot(), *message))))
    return requests_.postpone(due.id, now + first_poll_delay);
  const auto no = publish(std::move(message));
  if (!no || no->why == refusal::kind::resource_error)
    return requests_.on_repeated(due.id, now, no ? std::nullopt : leader);
  if (const auto step = requests_.reject(due.id))
    finish(*step.call, reply_item(step.call->id, call_error_of(no->why), no->text));
}

void calling::arm_timer() {
  const bool has_unexplained_send =
      wants_reasons_ && !sends_.empty() && sends_.back().number > explained_send_;
  if ((requests_.size() != 0 || !deferred_.empty() || has_unexplained_send) &&
      !std::exchange(is_timer_armed_, true))
    client_.call_after(tick, [this] { on_tick(); });
}

void calling::on_tick() {
  constexpr std::size_t at_once_max = 2000;
  is_timer_armed_ = false;
  if (leaves_because_.empty()) (void)start_deferred();
  const auto now = node_.now();
  if (auto& replies = *channel_.replies;
      replies.under_way < replies_size_max / 2 && replies.has_dropped.exchange(false))
    requests_.on_replies_lost(now);
  wait_reasons reasons{node_};
  if (wants_reasons_) explain_sends(reasons, now);
  for (std::size_t count = 0; count < at_once_max; ++count) {
    const auto step = requests_.next(now);
    if (!step) break;
    const auto to = step.call->message->routing_key();
    if (step.what == call_event::repeat) {
      poll(step, now);
    } else if (step.what == call_event::explain) {
      explain(step.call->id, reasons.of(to));
    } else {
      const auto why = in_quotes(to) + " did not reply in time, and may still handle the request";
      finish(*step.call,
             reply_item(step.call->id, call_error::timeout, with_wait_reason(why, reasons.of(to))));
    }
  }
  arm_timer();
}

// --- reasons for a wait -------------------------------------------------------------------------------------------

void calling::explain(std::int64_t id, const std::string& reason) {
  if (!reason.empty())
    out_.send({boost::json::object{{"t", "waiting"}, {"id", id}, {"text", json_of_text(reason)}}});
}

void calling::explain_sends(wait_reasons& reasons, std::int64_t now) {
  auto send = std::ranges::upper_bound(sends_, explained_send_, {}, &open_send::number);
  for (; send != sends_.end() && now - send->sent_at >= explain_send_after; ++send) {
    explained_send_ = send->number;
    explain(send->id, reasons.why_unreachable(send->receiver));
  }
}

void calling::on_blocked(std::string_view reason) {
  if (!wants_reasons_) return;
  workers::item notice{boost::json::object{{"t", "blocked"}}};
  if (!reason.empty()) notice.head["text"] = json_of_text("publishers are blocked: " + std::string{reason});
  out_.send(notice);
}

// --- outages ------------------------------------------------------------------------------------------------------

void calling::on_outage(bool must_leave) {
  if (!leaves_because_.empty()) return leave();
  const auto now = node_.now();
  if (now - opened_at_ < stay_min) return;
  bool is_stuck = now - unavailable_at_ <= stay_min ||
                  (!sends_.empty() && now - sends_.front().sent_at >= stuck_after) ||
                  (search_count_ != 0 && now - searching_since_ >= stuck_after);
  const wait_reasons reasons{node_};
  for (const auto& [number, request] : requests_.all()) {
    const auto to = request.call.message->routing_key();
    const auto* const queue = session_.snapshot().find_queue(to);
    // The consumer of a queue would get a repeated request twice.
    if (queue != nullptr && !(*queue)->of_actor && reasons.why_unreachable(to).empty()) return;
    is_stuck = is_stuck || !reasons.why_unreachable(to).empty();
  }
  if (!is_stuck && !must_leave) return;
  leaves_because_ = outage_reason(node_);
  // Sends get a second to be confirmed, so that the client need not repeat them.
  if (sends_.empty() && !leaves_because_.empty()) leave();
}

void calling::leave() {
  out_.close(is_stranger_ ? "this node is not available now" : leaves_because_, /*may_retry=*/true);
}

}  // namespace posthorn::worker_gateway
