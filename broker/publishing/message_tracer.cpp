#include "broker/publishing/message_tracer.hpp"

#include "base/stack_trace.hpp"
#include "broker/queues/queue_port.hpp"
#include "broker/queues/vhost.hpp"
#include "broker/queues/writing/outgoing.hpp"
#include "mailbox/message/encrypted_envelope.hpp"

#include <caf/telemetry/metric_registry.hpp>

#include <chrono>
#include <map>
#include <mutex>
#include <string>
#include <utility>

namespace posthorn {
namespace {

using trace_clock = std::chrono::steady_clock;

std::string_view traced_name_of(const queue_port& port) {
  return port.is_forwarding_port() ? port.described : port.origin->name;
}

// Calls `visit(port, message, sequence)`; a message that is not stored has the sequence 0.
template <class Visit>
void for_each_outgoing(const outgoing& all, const Visit& visit) {
  for (const auto& parcel : all.parcels) {
    for (const auto& one : parcel.messages.stored) visit(*parcel.to, *one.message, one.at);
    for (const auto& one : parcel.messages.unstored) visit(*parcel.to, *one.message, sequence{});
  }
}

}  // namespace

struct message_tracer::running {
  struct held_delivery {
    trace_number message = 0;
    std::string queue;
  };

  [[nodiscard]] std::chrono::microseconds elapsed() const {
    return std::chrono::duration_cast<std::chrono::microseconds>(trace_clock::now() - began);
  }
  void note(trace_number message, station_kind kind, std::string_view where, std::string_view detail = {},
            trace_number sent = 0) {
    if (message != 0) book.note({message, kind, elapsed(), std::string{where}, std::string{detail}, sent});
  }

  caf::telemetry::int_counter* traced = nullptr;
  std::atomic<std::shared_ptr<const trace_filter>> filter;
  std::atomic<trace_clock::rep> ends{0};

  std::mutex mutex;  // guards what follows
  trace_watch watch;
  std::int64_t started_at = 0;
  trace_clock::time_point began;
  trace_buffer book;
  // A mark is this plus the message's number. Each trace goes on where the last one ended, because marked messages of that one
  // may still wait in queues.
  std::size_t marks_before = 0;
  // Each of these has at most as many entries as the book has room for stations.
  std::map<std::pair<mailbox_id, sequence>, std::uint16_t> stored;
  std::map<std::pair<consumer_id, sequence>, held_delivery> held;
};

message_tracer::message_tracer(caf::actor_system& system) : now_{std::make_unique<running>()} {
  now_->traced = system.metrics().counter_singleton("posthorn", "messages-traced",
                                                    "Messages that a trace has followed.", "1", true);
}

message_tracer::~message_tracer() = default;

// --- operators ----------------------------------------------------------------------------------------------------

result<void> message_tracer::start(const trace_watch& watch, std::int64_t date) {
  (void)has_time_left();
  const std::lock_guard guard{now_->mutex};
  if (is_watching()) return overloaded("another trace is still running: stop it first");
  end();
  now_->marks_before += now_->book.messages().size();
  if (now_->marks_before + trace_watch::messages_max > UINT16_MAX) now_->marks_before = 0;
  now_->book = trace_buffer{watch.count};
  now_->watch = watch;
  now_->started_at = date;
  now_->began = trace_clock::now();
  now_->ends = (now_->began + watch.duration).time_since_epoch().count();
  now_->filter = std::make_shared<const trace_filter>(watch);
  is_on_ = is_watching_ = true;
  return {};
}

void message_tracer::stop() {
  const std::lock_guard guard{now_->mutex};
  end();
}

void message_tracer::end() {
  is_on_ = is_watching_ = awaits_answers_ = false;
  now_->stored.clear();
  now_->held.clear();
}

bool message_tracer::has_time_left() {
  const auto is_over = [this] { return trace_clock::now().time_since_epoch().count() >= now_->ends; };
  if (is_on() && is_over()) {
    const std::lock_guard guard{now_->mutex};
    if (is_over()) end();  // another trace may have started meanwhile
  }
  return is_on();
}

trace_report message_tracer::report(wanted_stations which) {
  using enum trace_report::phase;
  (void)has_time_left();
  const std::lock_guard guard{now_->mutex};
  if (!now_->filter.load()) return {};
  const auto state = is_watching() ? watching : is_on() ? following : ended;
  const auto& book = now_->book;
  return {state, now_->watch, now_->started_at, book.stations_lost(), book.messages(), book.stations(which)};
}

// --- marks --------------------------------------------------------------------------------------------------------

trace_number message_tracer::number_of(const envelope& message) const {
  const auto& known = now_->book.messages();
  const std::size_t mark = message.trace_mark();
  if (!is_on() || mark <= now_->marks_before || mark > now_->marks_before + known.size()) return 0;
  // Marks are given again after 64 full traces. The size tells most messages that have waited so long from the new ones.
  const auto& found = known[mark - now_->marks_before - 1];
  return found.body_size == sizes_of(message).body ? found.number : trace_number{0};
}

trace_number message_tracer::enter(const envelope& message, trace_number cause, std::string_view by) {
  const auto at = now_->elapsed();
  const auto number = now_->book.enter(message, cause, at);
  if (number == 0) return 0;
  message.set_trace_mark(static_cast<std::uint16_t>(now_->marks_before + number));
  now_->book.note(
      {number, station_kind::published, at, std::string{message.exchange()}, "by " + std::string{by}});
  now_->traced->inc();
  if (!now_->book.wants_more()) is_watching_ = false;
  return number;
}

bool message_tracer::admit(std::string_view vhost, const envelope& message,
                           std::span<const std::string_view> to, std::string_view by) {
  const auto filter = now_->filter.load();
  if (!has_time_left() || !filter || !filter->fits(vhost, message, to)) return false;
  const std::lock_guard guard{now_->mutex};
  return is_watching() && filter == now_->filter.load() && number_of(message) == 0 &&
         enter(message, 0, by) != 0;
}

void message_tracer::mark_again(mailbox_id from, std::span<const loaded_message> messages) {
  const std::lock_guard guard{now_->mutex};
  for (const auto& one : messages) {
    const auto found = now_->stored.find({from, one.at});
    if (found != now_->stored.end()) one.message->set_trace_mark(found->second);
  }
}

// --- stations -----------------------------------------------------------------------------------------------------

void message_tracer::note(const envelope& message, station_kind kind, std::string_view where,
                          std::string_view detail) {
  if (!has_time_left()) return;
  const std::lock_guard guard{now_->mutex};
  now_->note(number_of(message), kind, where, detail);
}

void message_tracer::note_routes(const envelope& message, std::span<const std::string_view> to) {
  for (const auto name : to) note(message, station_kind::routed, name);
  if (to.empty()) note(message, station_kind::dropped, message.exchange(), "no binding matched");
}

void message_tracer::on_published(std::string_view vhost, const envelope& message,
                                  std::span<const queue_ptr> to, std::string_view by, bool is_reply) {
  std::vector<std::string_view> names;
  for (const auto& queue : to) names.emplace_back(queue->name);
  if (is_reply) names.push_back(message.routing_key());
  if (admit(vhost, message, names, by)) note_routes(message, names);
}

void message_tracer::on_published(std::string_view vhost, const envelope& message,
                                  std::span<const std::shared_ptr<queue_port>> to, std::string_view by) {
  std::vector<std::string_view> names;
  for (const auto& port : to) names.push_back(traced_name_of(*port));
  if (admit(vhost, message, names, by)) note_routes(message, names);
}

void message_tracer::note_arrival(const queue_port& at, const envelope& message, sequence stored_at,
                                  bool is_routed) {
  if (message.trace_mark() == 0) return;
  const std::lock_guard guard{now_->mutex};
  const auto number = number_of(message);
  if (!is_routed) now_->note(number, station_kind::routed, traced_name_of(at));
  if (number == 0 || stored_at == sequence{}) return;
  now_->note(number, station_kind::synced, traced_name_of(at));
  if (now_->stored.size() < trace_buffer::stations_max)
    now_->stored[{at.id, stored_at}] = message.trace_mark();
}

void message_tracer::note_written(const write_batch& batch, bool with_appends) {
  if (!has_time_left()) return;
  if (with_appends && batch.from) {
    for (const auto& one : batch.batch.appends) note_arrival(*batch.from, *one.message, one.at, true);
  }
  if (!batch.with) return;
  // Dead letters, reminders and the messages of turns have passed no door, so they meet the watch here.
  const auto by = batch.from ? traced_name_of(*batch.from) : "the node";
  for_each_outgoing(*batch.with, [this, by](const queue_port& to, const envelope& message, sequence) {
    if (!is_watching() || to.is_forwarding_port()) return;
    const std::string_view names[] = {to.origin->name};
    if (const auto vhost = to.origin->vhost.lock()) admit(vhost->name(), message, names, by);
  });
  for_each_outgoing(*batch.with, [this](const queue_port& to, const envelope& message, sequence at) {
    note_arrival(to, message, at, false);
  });
}

void message_tracer::note_delivered(const delivery& what, std::string_view queue, std::string_view to,
                                    bool awaits_answer) {
  if (!has_time_left()) return;
  const auto detail = (what.redelivered ? "again, to " : "to ") + std::string{to} +
                      (awaits_answer ? "" : ", with automatic acknowledgement");
  const std::lock_guard guard{now_->mutex};
  const auto number = number_of(*what.message);
  now_->note(number, station_kind::delivered, queue, detail);
  if (number == 0 || !awaits_answer || now_->held.size() >= trace_buffer::stations_max) return;
  now_->held[{what.to, what.at}] = {number, std::string{queue}};
  awaits_answers_ = true;
}

void message_tracer::note_answers(const answer_held& answers) {
  if (!has_time_left()) return;
  const std::lock_guard guard{now_->mutex};
  auto& held = now_->held;
  for (const auto& one : answers.answers) {
    const auto kind = one.how == outcome::acknowledged ? station_kind::acknowledged
                      : comes_back(one.how)            ? station_kind::returned
                                                       : station_kind::rejected;
    for (const auto& range : one.which) {
      const auto behind = held.upper_bound({one.holder, range.last});
      for (auto at = held.lower_bound({one.holder, range.first}); at != behind; at = held.erase(at))
        now_->note(at->second.message, kind, at->second.queue);
    }
  }
  if (held.empty()) awaits_answers_ = false;
}

void message_tracer::note_death(std::string_view queue, const dead_letter& dead, const envelope& copy) {
  copy.set_trace_mark(dead.message->trace_mark());
  note(copy, station_kind::dead_lettered, queue,
       std::string{to_string(dead.why)} + (dead.text.empty() ? "" : ": " + without_stack(dead.text)));
}

void message_tracer::note_sent(const envelope& cause, std::string_view actor, const outgoing& sent) {
  const std::lock_guard guard{now_->mutex};
  const auto number = number_of(cause);
  if (number == 0) return;
  const auto follow = [this, number, actor](const envelope& message, std::string_view to) {
    auto next = number_of(message);
    if (next == 0) next = enter(message, number, actor);
    now_->note(number, station_kind::sent_on, to, {}, next);
  };
  for_each_outgoing(sent, [&follow](const queue_port& to, const envelope& message, sequence) {
    follow(message, traced_name_of(to));
  });
  for (const auto& answer : sent.answers) follow(*answer, answer->routing_key());
}

}  // namespace posthorn
