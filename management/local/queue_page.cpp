#include "management/local/queue_page.hpp"

#include "broker/queues/working_port.hpp"
#include "durable/actor_registry.hpp"

#include <algorithm>
#include <atomic>
#include <string>
#include <utility>

namespace posthorn {
namespace {

using key_reader = queue_page::key_reader;

template <class... Counters>
key_reader sum_of_counters(Counters... counters) {
  return [counters...](const queue_definition*, const queue_port* port) {
    return port == nullptr ? 0
                           : static_cast<double>(((port->*counters).load(std::memory_order_relaxed) + ...));
  };
}

// Adds up the figures from `first` to `last`, or their rates.
key_reader sum_of_figures(std::size_t first, std::size_t last, bool of_rates, std::int64_t now) {
  return [first, last, of_rates, now](const queue_definition*, const queue_port* port) {
    const auto* const figures = port == nullptr ? nullptr : port->known_figures();
    const auto sum = [&](const auto& all) {
      double out = 0;
      for (auto i = first; i <= last; ++i) out += static_cast<double>(all[i]);
      return out;
    };
    return figures == nullptr ? 0 : of_rates ? sum(figures->rates(now)) : sum(figures->numbers());
  };
}

key_reader figure_reader(std::string_view field, std::int64_t now) {
  constexpr std::string_view rate = "_details.rate", passed = "message_stats.";
  const bool is_rate = field.ends_with(rate);
  if (is_rate) field.remove_suffix(rate.size());
  constexpr std::size_t ready = queue_event_count, held = ready + 1;
  if (field == "messages") return sum_of_figures(ready, held, is_rate, now);
  if (field == "messages_ready") return sum_of_figures(ready, ready, is_rate, now);
  if (field == "messages_unacknowledged") return sum_of_figures(held, held, is_rate, now);
  if (!field.starts_with(passed)) return nullptr;
  field.remove_prefix(passed.size());
  if (field == "deliver_get") {
    return sum_of_figures(static_cast<std::size_t>(queue_event::delivered),
                          static_cast<std::size_t>(queue_event::fetched_no_ack), is_rate, now);
  }
  for (std::size_t i = 0; i < http::queue_figure_names.size(); ++i) {
    if (field == http::queue_figure_names[i].value) return sum_of_figures(i, i, is_rate, now);
  }
  return nullptr;
}

std::string_view text_field_named(std::string_view field) {
  const bool is_text =
      field == "vhost" || field == "type" || field == "policy" || field == "state" || field == "node";
  return is_text ? field : std::string_view{};
}

std::string_view text_key_of(const queue_page::entry& one, std::string_view field,
                             const access_registry& rules) {
  if (field == "vhost") return one.vhost;
  if (one.queue == nullptr || one.queue->of_actor) return field == "type" ? "actor" : "";
  const bool is_stream = one.queue->port && port_of(*one.queue).stream;
  const bool is_quorum = one.queue->port && port_of(*one.queue).is_quorum;
  if (field == "type") return is_stream ? "stream" : is_quorum ? "quorum" : "classic";
  const auto subject = is_stream   ? policy_subject::stream
                       : is_quorum ? policy_subject::quorum_queue
                                   : policy_subject::classic_queue;
  const auto vhost = rules.find_vhost(one.vhost);
  const auto* const applied = vhost ? vhost->policies.ordinary.match(subject, one.name) : nullptr;
  return applied == nullptr ? std::string_view{} : std::string_view{applied->name};
}

// Returns null for a field that is no number which a queue shows.
key_reader reader_of(std::string_view field, std::int64_t now) {
  using port = queue_port;
  if (field == "messages")
    return sum_of_counters(&port::ready, &port::held, &port::delayed, &port::dead_waiting);
  if (field == "messages_ready") return sum_of_counters(&port::ready);
  if (field == "messages_waiting") {
    return [](const queue_definition*, const port* its) {
      return its == nullptr || its->stream ? 0
                                           : static_cast<double>(its->ready.load(std::memory_order_relaxed));
    };
  }
  if (field == "messages_unacknowledged") return sum_of_counters(&port::held);
  if (field == "messages_delayed") return sum_of_counters(&port::delayed);
  if (field == "messages_dead_waiting") return sum_of_counters(&port::dead_waiting);
  if (field == "message_bytes" || field == "message_bytes_ready") return sum_of_counters(&port::ready_size);
  if (field == "consumers") return sum_of_counters(&port::consumers);
  if (field == "memory") return sum_of_counters(&port::resident);
  if (field == "oldest_message_since") return sum_of_counters(&port::head_since);
  if (field == "durable")
    return [](const queue_definition* q, const port*) { return q == nullptr || q->durable ? 1 : 0; };
  if (field == "auto_delete")
    return [](const queue_definition* q, const port*) { return q != nullptr && q->auto_delete ? 1 : 0; };
  if (field == "exclusive")
    return [](const queue_definition* q, const port*) { return q != nullptr && q->owner ? 1 : 0; };
  return figure_reader(field, now);
}

}  // namespace

queue_page::queue_page(const http::broker_view::range& which, const access_registry& rules, std::int64_t now,
                       state_reader state_of)
    : rules_{rules},
      text_field_{text_field_named(which.sort)},
      key_of_{reader_of(which.sort, now)},
      state_of_{std::move(state_of)},
      is_by_name_{which.sort == "name"},
      is_reverse_{which.is_reverse} {
  if (!which.sort.empty() && !knows_order()) return;
  first_ = which.first;
  end_ = first_ + std::min(which.count, SIZE_MAX - first_);
}

bool queue_page::comes_before(const entry& a, const entry& b) const noexcept {
  if (a.key != b.key) return is_reverse_ ? b.key < a.key : a.key < b.key;
  if (const int order = is_by_name_ ? a.name.compare(b.name) : a.text.compare(b.text); order != 0)
    return is_reverse_ == (order > 0);
  return a.vhost.data() == b.vhost.data() || a.vhost == b.vhost ? a.name < b.name : a.vhost < b.vhost;
}

void queue_page::offer(std::string_view vhost, std::string_view name, const queue_definition* queue,
                       const queue_port* awake) {
  if (end_ == 0) return;
  entry one{0, vhost, name, queue};
  if (key_of_)
    one.key =
        key_of_(queue, queue != nullptr && !queue->of_actor && queue->port ? &*working_port{*queue} : awake);
  if (!text_field_.empty())
    one.text = text_field_ == "state" || text_field_ == "node" ? state_of_(one, awake)
                                                               : text_key_of(one, text_field_, rules_);
  if (is_cut_ && !comes_before(one, kept_[end_ - 1])) return;
  if (awake != nullptr) {
    // The actor may fall asleep before the page is finished; its port keeps the name.
    one.awake = awake->shared_from_this();
    one.name = actor_registry::name_of(awake->path);
  }
  kept_.push_back(std::move(one));
  if (kept_.size() / 2 >= end_) cut();
}

void queue_page::cut() {
  std::nth_element(kept_.begin(), kept_.begin() + static_cast<std::ptrdiff_t>(end_ - 1), kept_.end(),
                   [this](const entry& a, const entry& b) { return comes_before(a, b); });
  kept_.resize(end_);
  is_cut_ = true;
}

std::span<const queue_page::entry> queue_page::finish() {
  if (kept_.size() > end_) cut();
  if (first_ >= kept_.size()) return {};
  const auto in_order = [this](const entry& a, const entry& b) { return comes_before(a, b); };
  const auto begin = kept_.begin() + static_cast<std::ptrdiff_t>(first_);
  if (first_ > 0) std::nth_element(kept_.begin(), begin, kept_.end(), in_order);
  std::sort(begin, kept_.end(), in_order);
  return {begin, kept_.end()};
}

}  // namespace posthorn
