#include "actors/durable/reminders.hpp"

#include "actors/durable/actor_registry.hpp"
#include "actors/durable/turn.hpp"
#include "actors/journal/outgoing.hpp"
#include "mailbox/cron_schedule.hpp"
#include "mailbox/field_table.hpp"
#include "mailbox/properties.hpp"

#include <algorithm>
#include <cstdint>
#include <optional>

namespace posthorn {

namespace {

constexpr std::size_t moved_at_once_max = 256;
// A reminder of a kind that this program does not know waits until it does, or for this long.
constexpr std::chrono::milliseconds unknown_delay{5000};

// When it comes again, by date. Those that were missed while the node was down came once.
std::optional<std::int64_t> next_by_schedule(const envelope& message, std::int64_t now) {
  const auto bytes = headers_of(message.properties());
  if (bytes.empty()) return std::nullopt;
  const auto headers = decode_table(bytes);
  const auto* text = headers ? headers->find(schedule_header) : nullptr;
  if (text == nullptr) return std::nullopt;
  const auto schedule = cron_schedule::parse(as_string(*text).value_or(""));
  const auto next = schedule ? schedule->next(now - by_date) : std::nullopt;
  return next ? std::optional{by_date + *next} : std::nullopt;
}

}  // namespace

class reminder_logic {
public:
  reminder_logic(node_context& node, reminder_port& port) : node_{node}, port_{port} {}

  void begin(worker_actor::pointer self, bool) {
    self_ = self;
    armed_ = 0;
    if (!moving_) look();
  }
  void on(reminder_message& message) {
    if (std::holds_alternative<reminders_moved>(message)) moving_ = false;
    if (!moving_) look();
  }
  void discard(reminder_message&) {}
  void on_idle() {}
  void on_tick(const tick& t) {
    if (t.number != armed_) return;
    armed_ = 0;
    if (!moving_) look();
  }
  void on_down(const caf::down_msg&) {}

private:
  // Reminders are due by one of two clocks, and each has its own part of the list.
  struct part {
    std::int64_t begin = 0;  // of its times in the list
    std::int64_t now = 0;    // as it stands there
    bool some_wait = false;  // for their kind
  };

  void look() {
    part parts[] = {{0, node_.now()}, {by_date, by_date + node_.clock.date()}};
    auto moves = std::make_shared<outgoing>();
    for (auto& p : parts) {
      // Those that wait for their kind must not stand in the way of the others.
      for (auto count_max = moved_at_once_max; move_due(p, count_max, *moves) == count_max; count_max *= 4) {
        if (!moves->empty()) break;
      }
    }
    if (!moves->empty()) {
      moving_ = true;
      write_batch batch;
      batch.with = std::move(moves);
      batch.when_written = [weak = port_.weak_from_this()] {
        if (const auto port = weak.lock()) port->post(reminders_moved{});
      };
      return node_.journal->write(std::move(batch));
    }
    std::optional<std::int64_t> wait;
    for (const auto& p : parts) {
      const auto next = node_.store.next_timer_due(p.some_wait ? p.now : p.begin - 1);
      if (!next) node_.on_fatal("cannot read the reminders from the store: " + next.error().text);
      if (p.some_wait) wait = std::min(wait.value_or(INT64_MAX), unknown_delay.count());
      if (!*next || (p.begin < by_date && **next >= by_date)) continue;
      wait = std::min(wait.value_or(INT64_MAX), std::max<std::int64_t>(0, **next - p.now));
    }
    if (wait) arm(*wait);
  }

  // A tick that comes too early looks again, so that one is enough. Each stays in memory until it has come.
  void arm(std::int64_t wait) {
    const auto at = node_.now() + wait;
    if (armed_ != 0 && armed_for_ <= at) return;
    armed_ = ++last_tick_;
    armed_for_ = at;
    self_->delayed_send(self_, std::chrono::milliseconds{wait}, tick{armed_});
  }

  // Looks at the oldest `count_max` reminders that are due, and sends those that have a receiver, but not more than go into
  // one batch. Returns how many it has looked at.
  std::size_t move_due(part& p, std::size_t count_max, outgoing& moves) {
    const auto due = node_.store.timers_due(p.now, count_max, p.begin);
    if (!due) node_.on_fatal("cannot read the reminders from the store: " + due.error().text);
    for (const auto& timer : *due) {
      if (moves.writes.timers.size() >= moved_at_once_max) break;
      const auto to = node_.actors->find(actor_registry::name_of(timer.path));
      if (!to || !timer.message || !moves.add(*node_.journal, *to, timer.message, node_.now())) {
        p.some_wait = true;
        continue;
      }
      timer_write w;
      w.timer = timer;
      const auto next = next_by_schedule(*timer.message, p.now);
      if (next) w.timer.due = *next;
      w.cancel = timer.period == 0 && !next;
      // Those that were missed while the node was down come once.
      if (timer.period != 0) w.timer.due += ((p.now - timer.due) / timer.period + 1) * timer.period;
      moves.writes.timers.push_back(std::move(w));
    }
    return due->size();
  }

  worker_actor::pointer self_ = nullptr;  // the actor of now
  node_context& node_;
  reminder_port& port_;
  bool moving_ = false;
  std::uint64_t armed_ = 0, last_tick_ = 0;  // 0: none is
  std::int64_t armed_for_ = 0;               // `node_.now` by then
};

reminder_port::reminder_port(node_context& node) : state{std::make_unique<reminder_logic>(node, *this)} {}
reminder_port::~reminder_port() = default;
void reminder_port::post(reminder_message message) { (void)in.post(std::move(message)); }

child_definition reminders_child(node_context& node, const std::shared_ptr<reminder_port>& port) {
  child_definition child;
  child.spec.name = "reminders";
  child.spec.handler_limit = std::chrono::seconds{1};
  child.kind = "reminders";
  child.start = [&node, port] { return start_worker(node.system, port); };
  child.figures = [port] { return figures_of(*port); };
  return child;
}

}  // namespace posthorn
