#include "broker/queues/dead_letters/recalled_requests.hpp"

#include "broker/interfaces/actor_directory.hpp"
#include "broker/interfaces/requests.hpp"
#include "broker/node_context.hpp"
#include "mailbox/message/outbox_ids.hpp"
#include "mailbox/message/properties.hpp"
#include "persist/replicas/replicas.hpp"

#include <iomanip>
#include <sstream>

namespace posthorn {

namespace {

constexpr const char* recalls_key = "recalls";

std::string_view call_of_attempt(std::string_view correlation) {
  return correlation.substr(0, correlation.rfind('.'));
}

}  // namespace

bool recalled_requests::applies_to(const queue_port& queue) {
  const auto& origin = *queue.origin;
  return queue.is_quorum && queue.rules()->dead_letter_routing_key == origin.name + "/0";
}

recalled_requests::recalled_requests(parts queue) : queue_{std::move(queue)} {
  const auto& node = queue_.port.origin->node;
  const auto stored = node.store.replicas().record(queue_.port.id, recalls_key);
  if (!stored)
    node.on_store_failure("cannot read from the store: " + queue_.port.described + ": " +
                          stored.error().text);
  std::istringstream lines{*stored};
  std::string correlation;
  for (recall one; lines >> std::quoted(correlation) >> std::quoted(one.sender) >> one.has_removed_last;)
    open_.emplace(correlation, one);
  is_recorded_ = !open_.empty();
}

void recalled_requests::remove_recalled(effects& fx) {
  auto& box = queue_.box;
  if (index_.size() > 2 * box.whole_count()) {
    index_.clear();
    next_ = {};
  }
  if (open_.empty() && !box.has_urgent()) return;
  std::vector<seen_message> leaving;
  index_new_messages(leaving);
  const auto is_held = [&box](const auto& attempt) { return box.holds(attempt.first, attempt.second); };
  for (auto one = open_.begin(); one != open_.end();) {
    auto& [correlation, open] = *one;
    if (open.held.empty() || !std::ranges::all_of(open.held, is_held))
      find_attempts(correlation, open, leaving);
    const bool is_done = open.held.empty() && confirm(correlation, open);
    has_changed_ = has_changed_ || is_done;
    one = is_done ? open_.erase(one) : std::next(one);
  }
  std::ranges::sort(leaving, {}, [](const seen_message& one) { return one.at.value; });
  if (!leaving.empty()) box.take_out(leaving, mailbox::keep::nowhere, fx);
  has_changed_ = has_changed_ || !leaving.empty();
  if (has_changed_) box.demand_batch();
}

void recalled_requests::index_new_messages(std::vector<seen_message>& leaving) {
  for (std::optional from{next_}; from;) {
    auto page = queue_.box.look(*from, load_request::count_most, queue_.read);
    for (auto& one : page.messages) {
      next_ = {one.at.value + 1};
      const auto properties = one.message->properties();
      const auto correlation = correlation_id_of(properties).value_or("");
      if (one.message->exchange() != recall_exchange) {
        index_.emplace(lasting_hash(call_of_attempt(correlation)), one.at);
      } else if (one.waits()) {
        open_.emplace(correlation, recall{std::string{reply_to_of(properties).value_or("")}});
        leaving.push_back(std::move(one));
      }
    }
    from = page.next;
  }
}

void recalled_requests::find_attempts(const std::string& correlation, recall& open,
                                      std::vector<seen_message>& leaving) {
  open.held.clear();
  const auto hash = lasting_hash(call_of_attempt(correlation));
  for (auto next = index_.lower_bound({hash, {}}); next != index_.end() && next->first == hash;) {
    const auto entry = next++;
    auto page = queue_.box.look(entry->second, 1, queue_.read);
    if (page.messages.empty() || page.messages.front().at != entry->second) continue;
    auto& attempt = page.messages.front();
    const auto id = correlation_id_of(attempt.message->properties()).value_or("");
    if (call_of_attempt(id) != call_of_attempt(correlation)) continue;
    if (attempt.state == message_state::held) open.held.emplace_back(attempt.holder, attempt.at);
    if (!attempt.waits()) continue;
    open.has_removed_last = open.has_removed_last || id == correlation;
    open.was_delivered = open.was_delivered || attempt.redelivered;
    index_.erase(entry);
    leaving.push_back(std::move(attempt));
  }
}

// Returns false if it has to wait, because the queue has started before the program has added the activity.
bool recalled_requests::confirm(const std::string& correlation, const recall& done) {
  const auto& origin = *queue_.port.origin;
  if (!done.sender.starts_with(origin.name + '/') || origin.vhost.lock() != origin.node.actors_vhost.lock())
    return true;
  // Beyond this many, the runs wait for their time limits instead.
  constexpr std::size_t unconfirmed_max = 10'000;
  if (!origin.node.durable->knows(done.sender)) return open_.size() > unconfirmed_max;
  basic_properties properties;
  properties.delivery_mode = std::uint8_t{2};
  properties.type = std::string{done.has_removed_last ? removed_type : absent_type};
  properties.correlation_id = correlation;
  if (done.was_delivered)
    properties.headers = field_table{{std::string{requests::unconfirmed_header}, field_value::of_bool(true)}};
  std::string encoded;
  encode_properties(properties, encoded);
  const auto message = make_envelope("", done.sender, std::as_bytes(std::span{encoded}), true, {});
  // The actor may fall asleep after it was found.
  for (int tries = 0; tries < 3; ++tries) {
    const auto sender = origin.node.durable->find(done.sender);
    if (!sender || queue_.next.add(origin.journal, *sender, message, origin.node.now())) break;
  }
  queue_.letters.note(queue_.next, {});
  return true;
}

void recalled_requests::mark_if_redelivered(delivery& request) const {
  if (!request.redelivered) return;
  auto properties = decode_properties(request.message->properties());
  if (!properties || !properties->correlation_id ||
      !requests::is_step(properties->reply_to.value_or(""), *properties->correlation_id) ||
      !properties->reply_to->starts_with(queue_.port.origin->name + '/') ||
      properties->correlation_id->ends_with(redelivered_suffix) ||
      properties->correlation_id->size() >= envelope::name_size_max)
    return;
  properties->correlation_id->append(redelivered_suffix);
  std::string encoded;
  encode_properties(*properties, encoded);
  auto marked = copy_envelope(*request.message, {.properties = std::as_bytes(std::span{encoded})});
  marked->set_trace_mark(request.message->trace_mark());
  request.message = std::move(marked);
}

void recalled_requests::add_record(outgoing& with) {
  if (!std::exchange(has_changed_, false) || (open_.empty() && !is_recorded_)) return;
  is_recorded_ = !open_.empty();
  std::ostringstream lines;
  for (const auto& [correlation, open] : open_)
    lines << std::quoted(correlation) << ' ' << std::quoted(open.sender) << ' ' << open.has_removed_last
          << '\n';
  with.writes.records.push_back({queue_.port.id, recalls_key, lines.str()});
}

}  // namespace posthorn
