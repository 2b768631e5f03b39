#include "broker/kafka/partition_feeds.hpp"

#include "base/backoff.hpp"
#include "broker/interfaces/actor_directory.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "broker/interfaces/internal_actors.hpp"
#include "broker/queues/dead_letters/kept_queue.hpp"
#include "broker/queues/queue_port.hpp"
#include "broker/queues/vhost.hpp"
#include "broker/queues/writing/subscribed_actor.hpp"
#include "broker/queues/writing/target_capacity.hpp"
#include "mailbox/kafka/feed.hpp"
#include "mailbox/message/subscribed_message.hpp"

#include <algorithm>
#include <stdexcept>

namespace posthorn::kafka {
namespace {

// The recovery of a group knows positions by this first letter.
constexpr char feed_key_tag = 'F';
// Further feeds wait for the next write when this one has so many bytes of messages.
constexpr std::size_t forwarded_size_max = std::size_t{1} << 20U;
// In milliseconds.
constexpr std::int64_t feed_pause_min = 10, feed_pause_max = 500, unbound_lifetime = 60'000;

std::optional<std::string> feed_argument(const field_table& arguments, std::string_view name) {
  const auto* const value = arguments.find(name);
  const auto text = value != nullptr ? as_string(*value) : std::nullopt;
  if (!text) return std::nullopt;
  return std::string{text->substr(0, envelope::name_size_max)};
}

}  // namespace

partition_feeds::partition_feeds(partition_context& of, log_reads& reads, const partition_records& records)
    : of_{of}, reads_{reads} {
  for (const auto& [key, value] : records) {
    if (!key.starts_with(feed_key_tag)) continue;
    const auto numbers = numbers_in(value);
    if (numbers.size() != 1 || numbers.front() < 0)
      throw std::runtime_error{"the position of a feed is malformed"};
    all_[key].stored = numbers.front();
  }
}

void partition_feeds::follow(const topology& where, const exchange_state& topic) {
  std::map<std::string, binding_ptr> newest;
  for (const auto& [destination, binding] : feeds_of(where, topic))
    newest[feed_key_tag + std::to_string(feed_id(*binding).value)] = binding;
  for (auto at = all_.begin(); at != all_.end();) {
    auto& [key, one] = *at++;
    if (!one.cursor || newest.contains(key)) continue;
    if (one.subscribed_type && (one.stored || one.being_stored) && has_stored_subscription(key)) {
      of_.report(key, {});
      one = feed{.stored = one.stored, .being_stored = one.being_stored, .is_paused = true};
    } else {
      remove(key);
    }
  }
  for (const auto& [key, binding] : newest) {
    auto& one = all_[key];
    if (!one.cursor || one.arguments != binding->arguments ||
        one.subscribed_type.has_value() != (binding->id == subscription_binding))
      start(one, *binding, where);
  }
}

void partition_feeds::start(feed& one, const binding_definition& binding, const topology& where) {
  auto arguments = decode_arguments(binding.arguments);
  if (!arguments) arguments = field_table{};
  auto from = stream_start_of(*arguments, of_.node.clock.date());
  if (const auto at = one.cursor && !one.cursor->is_searching() ? one.cursor->position() : one.stored)
    from = {stream_start::from::offset, static_cast<std::uint64_t>(*at)};
  if (from.where == stream_start::from::time)
    from.value = static_cast<std::uint64_t>(
        std::max<std::int64_t>(0, of_.node.clock.time_of(static_cast<std::int64_t>(from.value))));
  one.is_paused = false;
  one.unbound_since.reset();
  one.id = feed_id(binding);
  one.destination = binding.destination;
  one.arguments = binding.arguments;
  one.dead_letter_exchange = feed_argument(*arguments, "x-dead-letter-exchange");
  const auto type = feed_argument(*arguments, "x-type");
  one.subscribed_type = binding.id == subscription_binding ? type : std::nullopt;
  const auto* const queue = where.find_queue(one.destination);
  const bool is_for_actors = queue != nullptr ? (*queue)->of_actor : one.destination.ends_with('/');
  one.cursor = std::make_shared<record_cursor>(
      of_, reads_, from,
      feed_marks{of_.port.origin->name, one.subscribed_type ? "" : type.value_or(""), is_for_actors});
}

void partition_feeds::rewind_to_end() {
  for (auto& [key, one] : all_) {
    if (one.cursor) one.cursor->rewind_to_end();
  }
}

void partition_feeds::remove(const std::string& key) {
  of_.report(key, {});
  all_.erase(removed_.emplace_back(key));
}

bool partition_feeds::has_stored_subscription(const std::string& key) const {
  if (of_.node.actors_vhost.lock() != of_.port.origin->vhost.lock()) return false;
  const auto catalog = of_.node.access->snapshot();
  binding_definition binding;
  for (const auto& [name, service] : catalog->services()) {
    for (const auto& release : service.releases) {
      for (const auto& kind : release.manifest->kinds) {
        const auto is_to_topic = [this](const subscription_manifest& one) { return one.topic == of_.topic; };
        if (std::ranges::none_of(kind.subscriptions, is_to_topic)) continue;
        binding.destination = kind.name + '/';
        if (key == feed_key_tag + std::to_string(feed_id(binding).value)) return true;
      }
    }
  }
  return false;
}

void partition_feeds::forget_unbound() {
  const auto now = of_.node.now();
  for (auto at = all_.begin(); at != all_.end();) {
    auto& [key, one] = *at++;
    if (one.cursor) continue;
    if (!one.unbound_since) one.unbound_since = now;
    if (now - *one.unbound_since < unbound_lifetime) continue;
    one.unbound_since = now;
    one.is_paused = has_stored_subscription(key);
    if (!one.is_paused) remove(key);
  }
}

void partition_feeds::add_to(outgoing& write, const topology& where) {
  being_removed_ = std::exchange(removed_, {});
  for (const auto& key : being_removed_) write.writes.records.push_back({of_.port.id, key, {}});
  std::size_t size = 0;
  auto at = all_.upper_bound(last_served_);
  for (auto left = all_.size(); left != 0; --left, ++at) {
    if (at == all_.end()) at = all_.begin();
    auto& [key, one] = *at;
    if (!one.cursor) continue;
    const bool goes_on = size < forwarded_size_max && one.next_try <= of_.node.now();
    const auto position = goes_on ? forward(key, one, write, where, size) : one.cursor->position();
    if (one.cursor->is_searching() || position == one.stored) continue;
    one.being_stored = position;
    write.writes.records.push_back({of_.port.id, key, stored_numbers({position})});
  }
}

// Returns the feed's position after the write.
std::int64_t partition_feeds::forward(const std::string& key, feed& one, outgoing& write,
                                      const topology& where, std::size_t& size) {
  last_served_ = key;
  one.next_try.reset();
  std::optional<obstacle> stopped;
  if (const auto failed = one.cursor->take_failure()) {
    stopped = obstacle{failed->text};
  } else {
    one.cursor->fill();
  }
  auto position = one.cursor->position();
  for (const auto& record : one.cursor->ready()) {
    stopped = forward_record(one, record.message, write, where);
    if (stopped) break;
    position = record.offset + 1;
    size += record.message->footprint();
  }
  if (position != one.stored) {
    one.pause = 0;
    of_.report(key, {});
  }
  if (!stopped) return position;
  one.pause = next_backoff(one.pause, feed_pause_min, feed_pause_max);
  one.next_try = of_.node.now() + one.pause;
  // A program adds its kinds a moment after the start, which is no problem yet.
  if (!stopped->reason.empty() && one.pause == feed_pause_max)
    of_.report(key, "the feed to " + quoted_name(one.destination) + " has stopped at offset " +
                        std::to_string(position) + ": " + stopped->reason);
  return position;
}

std::optional<partition_feeds::obstacle> partition_feeds::forward_record(const feed& one,
                                                                         const envelope_ptr& message,
                                                                         outgoing& write,
                                                                         const topology& where) {
  if (one.subscribed_type) return forward_subscribed(one, *message, write, where);
  auto& actors = *of_.node.durable;
  std::shared_ptr<queue_port> target;
  if (const auto* const queue = where.find_queue(one.destination)) {
    if ((*queue)->port) target = actors.port_for(**queue);
  } else if (one.destination.ends_with('/') &&
             of_.node.actors_vhost.lock() == of_.port.origin->vhost.lock()) {
    const auto id = message->routing_key();
    const auto name = one.destination + std::string{id};
    if (!is_valid_actor_id(one.destination, id)) return dead_letter(one, *message, write, where);
    if (actors.knows(name) && !is_internal_actor(name)) target = actors.find(name);
  }
  return forward_to(target, message, write, where);
}

std::optional<partition_feeds::obstacle> partition_feeds::forward_subscribed(const feed& one,
                                                                             const envelope& record,
                                                                             outgoing& write,
                                                                             const topology& where) {
  const auto id = record.routing_key();
  if (!is_valid_actor_id(one.destination, id)) {
    const auto vhost = of_.port.origin->vhost.lock();
    if (!vhost) return obstacle{};
    const keeping why{keep_reason::no_queue, one.destination,
                      "the record's key is missing, or cannot be the id of an actor"};
    switch (keep(of_.node, *vhost, of_.port.origin->journal, write, record, why, of_.node.now())) {
      case keep_outcome::kept: return std::nullopt;
      case keep_outcome::not_yet: return obstacle{};
      case keep_outcome::no_room:
        break;  // The record stays in its topic, and must not stop all actors of the kind.
    }
    of_.node.discards.note(discard_cause::invalid_actor_id, where.vhost(), one.destination,
                           "partition " + quoted_name(of_.port.origin->name) + ", key " + quoted_name(id));
    return std::nullopt;
  }
  auto stopped = forward_to(of_.node.durable->find(one.destination + std::string{id}),
                            subscribed_message(record, *one.subscribed_type), write, where);
  if (!stopped) of_.node.counters.subscribed->inc();
  return stopped;
}

std::optional<partition_feeds::obstacle> partition_feeds::forward_to(
    const std::shared_ptr<queue_port>& target, const envelope_ptr& message, outgoing& write,
    const topology& where) {
  if (!target) return obstacle{"no node runs this kind of actors"};
  if (!has_capacity(*target, *message) || !send(*target, message, write)) return obstacle{};
  if (of_.node.flows.is_on())
    write.flows.add_route(of_.node.flows, where.vhost(), flow_end::of_mailbox(of_.port.origin->name, false),
                          "", {target});
  return std::nullopt;
}

std::optional<partition_feeds::obstacle> partition_feeds::dead_letter(const feed& one,
                                                                      const envelope& message,
                                                                      outgoing& write,
                                                                      const topology& where) {
  const std::string cause = "the record's key is missing, or cannot be the id of an actor";
  if (!one.dead_letter_exchange) return obstacle{cause + ", and the feed has no x-dead-letter-exchange"};
  death event;
  event.queue = of_.port.origin->name;
  event.time = std::chrono::seconds{of_.node.clock.date() / 1000};
  event.exchange = *one.dead_letter_exchange;
  event.text = cause;
  const auto letter = make_dead_letter(message, event);
  if (!letter) return obstacle{letter.error().text};
  auto queues = route_of(where, **letter, {.chance = of_.node.next_chance()});
  std::erase_if(queues, [this](const queue_ptr& to) {
    return to->role == stream_role::partition && topic_of_partition(to->name) == of_.topic;
  });
  if (queues.empty())
    return obstacle{cause + ", and exchange " + quoted_name(event.exchange) + " routes it to no queue"};
  for (const auto& queue : queues) {
    const auto target = of_.node.durable->port_for(*queue);
    if (!target) return obstacle{"no node runs the actor " + quoted_name(queue->name)};
    if (!has_capacity(*target, **letter)) return obstacle{};
  }
  bool is_sent = false;
  for (const auto& queue : queues) {
    // An actor that falls asleep just now is awake at the second try.
    for (int tries = 0; tries < 2; ++tries) {
      const auto target = of_.node.durable->port_for(*queue);
      if (!target || !send(*target, *letter, write)) continue;
      is_sent = true;
      break;
    }
  }
  if (!is_sent) return obstacle{};
  of_.node.counters.dead_lettered->inc();
  return std::nullopt;
}

// The backlog of a slow actor stays in the topic, where it costs least. So does that of a queue during a disk alarm.
bool partition_feeds::has_capacity(queue_port& to, const envelope& message) const {
  const auto& from = of_.port.origin->journal;
  if (const auto queue = port_within(from, to))
    return has_capacity_for(*queue, message.body().size()) &&
           (!of_.node.disk_low || queue->ready < outbox_count_max);
  if (!to.path.empty() && (to.ready >= outbox_count_max || to.ready_size >= outbox_size_max)) return false;
  return capacity_of(from, to, of_.node.now()) == capacity::free;
}

bool partition_feeds::send(queue_port& to, const envelope_ptr& message, outgoing& write) const {
  if (!write.add(of_.port.origin->journal, to, message, of_.node.now())) return false;
  write.claim_capacity(*message);
  return true;
}

void partition_feeds::on_answered(bool is_written) {
  for (auto& key : std::exchange(being_removed_, {})) {
    if (!is_written) removed_.push_back(std::move(key));
  }
  for (auto& [key, one] : all_) {
    const auto position = std::exchange(one.being_stored, std::nullopt);
    if (!position || !is_written) continue;
    one.stored = position;
    if (one.cursor) one.cursor->skip_to(*position);
  }
}

std::int64_t partition_feeds::needed_from() const noexcept {
  std::int64_t out = INT64_MAX;
  for (const auto& [key, one] : all_) {
    if (!one.is_paused) out = std::min(out, one.cursor ? one.cursor->position() : *one.stored);
  }
  return out;
}

std::int64_t partition_feeds::next_try() const noexcept {
  std::int64_t out = INT64_MAX;
  for (const auto& [key, one] : all_) out = std::min(out, one.next_try.value_or(INT64_MAX));
  return out;
}

void partition_feeds::list(std::vector<stream_figures::reader>& to) const {
  for (const auto& [key, one] : all_) {
    if (one.cursor) to.push_back(one.cursor->figures(one.id));
  }
}

}  // namespace posthorn::kafka
