#include "management/repair/move_job.hpp"

#include "access/account_name.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "broker/interfaces/internal_actors.hpp"
#include "broker/queues/vhost.hpp"
#include "broker/queues/working_port.hpp"
#include "broker/queues/writing/outgoing.hpp"
#include "durable/actor_registry.hpp"
#include "durable/turns/key_epochs.hpp"
#include "mailbox/message/properties.hpp"
#include "mailbox/queue/dead_letter.hpp"
#include "mailbox/queue/kept_letter.hpp"
#include "management/repair/browse_job.hpp"
#include "management/repair/moved_copy.hpp"
#include "management/repair/partition_reader.hpp"

#include <algorithm>
#include <array>
#include <chrono>
#include <map>
#include <string>
#include <utility>
#include <vector>

namespace posthorn {
namespace {

using http::move_kind;

constexpr std::chrono::milliseconds plan_time{4000};
// A trial waits so long for a consumer to answer, and looks so often.
constexpr std::chrono::milliseconds fate_time{3000}, fate_interval{20};
// A move with a rate makes so many transactions in a second.
constexpr std::uint64_t move_steps_per_second = 10;

// Says why this queue does not allow this move.
result<void> check_move(const queue_handle& source, const http::move_order& order) {
  const auto name = quoted_name(source.name);
  const bool removes = order.kind == move_kind::remove;
  if (source.definition && source.definition->owner)
    return refused(name + " is exclusive: it belongs to its connection");
  if (source.is_partition()) return refused(partition_stays_whole(source.name));
  if (source.port && source.port->stream && !removes)
    return refused(name + " is a stream: its messages cannot be removed");
  if (!source.definition && (removes || order.kind == move_kind::empty))
    return refused(name + " is a durable actor: park its messages instead");
  if (removes && source.port->is_replicated() && !order.erases)
    return refused(
        name +
        " is replicated, and the trash cannot keep it: delete it permanently with --erase (\"erase\": true)");
  if (order.kind == move_kind::park && source.name == parking_queue)
    return refused("they are already parked");
  const auto where = source.vhost.port->snapshot();
  const auto* exchange = where->find_exchange(order.exchange);
  if (exchange == nullptr) return refused("there is no exchange " + quoted_name(order.exchange));
  if (exchange->definition.internal)
    return refused("the exchange " + quoted_name(order.exchange) + " is internal");
  return {};
}

// Whether it is for all that waits, which takes one small commit however much that is.
bool empties_whole(const http::move_order& order) {
  const auto& which = order.which;
  return order.kind == move_kind::empty && which.filter.is_empty() && which.from == 0 &&
         which.up_to == UINT64_MAX && which.count_max == UINT64_MAX && order.rate == 0;
}

std::string why_handled(const envelope& dead_letter) {
  if (is_late_reply_to(dead_letter, last_queue_of(dead_letter).value_or("")))
    return "it is a late reply, and its actor has handled the timeout instead";
  const auto by = text_in_table(headers_of(dead_letter.properties()), handled_header);
  if (!by.starts_with(std::string{schedule_kind} + '/'))
    return "its workflow has handled the failure: retry the run instead";
  return "the schedule " + quoted_name(by.substr(schedule_kind.size() + 1)) +
         " has counted this time as failed: use `posthorn schedules run` instead";
}

// Decides for each message whether it goes, and makes its copy.
class move_chooser {
public:
  struct way {
    envelope_ptr copy{};
    // Empty: the copy's key names a durable actor, or the queue for parked messages.
    std::vector<queue_ptr> queues{};
  };

  move_chooser(const queue_handle& source, const http::move_order& order, trash_id move)
      : source_{source}, order_{order}, node_{source.vhost.node()}, move_{move} {}

  // A durable actor gives back what it holds.
  [[nodiscard]] bool wants(const seen_message& seen) const {
    if (!seen.waits() && (source_.definition || seen.state != message_state::held)) return false;
    return order_.which.filter.is_empty() || order_.which.filter.fits(summary_of(seen, node_));
  }

  // An error says why the message stays.
  [[nodiscard]] result<way> way_of(const seen_message& seen) const {
    if (order_.kind == move_kind::empty) return way{};
    auto copy = copy_of(seen, seen.at);
    if (!copy) return copy.error();
    const auto key = (*copy)->routing_key();
    if (order_.may_use_key && !order_.may_use_key(key))
      return refused("you may not publish with the key " + quoted_name(key));
    if (order_.check_send) {
      if (const auto no = order_.check_send(node_, *source_.vhost.port->snapshot(), **copy))
        return refused(no->text);
    }
    auto queues = route_of(*source_.vhost.port->snapshot(), **copy, {.chance = node_.next_chance()});
    if (queues.empty() && !(*copy)->exchange().empty())
      return refused("no binding of " + quoted_name((*copy)->exchange()) + " matches the key " +
                     quoted_name(key));
    const bool is_actor = node_.actors_vhost.lock() == source_.vhost.port && !is_internal_actor(key) &&
                          node_.actors->knows(key);
    if (queues.empty() && !is_actor && order_.kind != move_kind::park)
      return refused("nothing has the name " + quoted_name(key));
    if (queues.size() > 1) copy = copy_of(seen, {});
    return way{std::move(*copy), std::move(queues)};
  }

private:
  [[nodiscard]] result<envelope_ptr> copy_of(const seen_message& seen, sequence place) const {
    auto original = seen.message;
    auto key = order_.routing_key.value_or(std::string{original->routing_key()});
    auto exchange = order_.exchange;
    if (order_.kind == move_kind::send_back) {
      if (is_handled(*original)) return refused(why_handled(*original));
      const auto died_in = last_queue_of(*original);
      if (!died_in || died_in->size() > envelope::name_size_max) return refused("it is not a dead letter");
      if (*died_in == source_.name) return refused("it was dead-lettered from this same queue");
      const bool had_no_queue = died_in->empty() && source_.name == kept_queue;
      key = had_no_queue ? original->routing_key() : *died_in;
      if (had_no_queue) exchange = original->exchange();
    } else if (order_.kind == move_kind::park) {
      auto parked = as_parked(original);
      if (!parked) return parked;
      original = std::move(*parked);
      key = parking_queue;
    }
    const auto type = text_property(original->properties(), property::type);
    const bool changes_body = order_.changes.body || !order_.changes.fields.empty();
    const auto printed = type && changes_body ? node_.actors->print_message(*type, original->body()) : "";
    return make_moved_copy(*original, {exchange, key, {move_, place}, order_.changes, printed});
  }

  // A parked message is a dead letter, so that it can be sent back. One that is a dead letter already keeps its way back.
  [[nodiscard]] result<envelope_ptr> as_parked(const envelope_ptr& message) const {
    if (source_.definition && message->dead_lettered()) return message;
    constexpr std::array kinds{problem_kind::failing, problem_kind::unknown_type,
                               problem_kind::workflow_stopped};
    const auto trouble =
        source_.definition ? std::nullopt : node_.problems.find(kinds, actor_registry::path_of(source_.name));
    const auto why = trouble ? trouble->reason : "parked by " + account_label(order_.user);
    death event;
    event.queue = source_.name;
    event.time = std::chrono::seconds{node_.clock.date() / 1000};
    event.dead_lettered_before = message->dead_lettered();
    event.text = why;
    if (source_.definition) return make_dead_letter(*message, event);
    return make_dead_letter(*without_foreign_turn_key(message, actor_registry::path_of(source_.name)), event);
  }

  const queue_handle& source_;
  const http::move_order& order_;
  node_context& node_;
  trash_id move_;
};

std::string why_kept(const seen_message& seen, const error& why) {
  return "message " + std::to_string(seen.at.value) + ": " + why.text;
}

class running_move {
public:
  running_move(const queue_handle& source, const http::move_order& order, move_progress& progress)
      : source_{source},
        order_{order},
        progress_{progress},
        node_{source.vhost.node()},
        id_{progress.status().id},
        chooser_{source, order, id_} {}

  result<void> run() {
    progress_.note([this](auto& status) { status.total += source_.waiting_count(); });
    if (order_.kind == move_kind::remove) return remove_queue();
    if (empties_whole(order_)) return take(take_all_messages{entry_for(trash_reason::emptied)});
    if (order_.kind == move_kind::park &&
        source_.vhost.port->snapshot()->find_queue(parking_queue) == nullptr) {
      declare_queue parking;
      parking.name = parking_queue;
      parking.durable = true;
      if (auto made = source_.vhost.change(std::move(parking)); !made) return made;
    }
    const auto last_before = source_.last_place();
    const auto moved = source_.read({{order_.which.from}, {order_.which.up_to}}, queue_handle::page_size,
                                    [this](auto page) { return move_page(page); });
    if (!moved) return moved.error();
    return order_.is_trial && sent_ != 0 ? await_fate(last_before) : result<void>{};
  }

private:
  // Nothing: the originals are erased. A low disk would empty the bin at once, and durable actors have none.
  [[nodiscard]] std::optional<trash_entry> entry_for(trash_reason why) const {
    if (order_.erases || node_.disk_low || !source_.definition) return std::nullopt;
    trash_entry entry;
    entry.id = id_;
    entry.mailbox = source_.mailbox;
    entry.vhost = order_.which.vhost;
    if (const auto vhost = node_.access->snapshot()->find_vhost(entry.vhost))
      entry.vhost_identity = static_cast<std::uint32_t>(vhost->identity);
    entry.queue = source_.name;
    entry.user = order_.user;
    entry.why = why;
    entry.since = node_.now();
    entry.targets = targets_;
    return entry;
  }

  template <class Order>
  result<void> take(Order what) {
    const bool is_binned = what.into.has_value();
    const auto taken = source_.ask(std::move(what));
    if (!taken) return taken.error();
    note_sent(taken->count, taken->size, is_binned && taken->count != 0);
    return {};
  }

  void note_sent(std::uint64_t count, std::uint64_t size, bool is_binned) {
    sent_ += count;
    progress_.note([&](http::move_status& status) {
      status.sent += count;
      status.size += size;
      status.can_undo = status.can_undo || is_binned;
    });
  }

  // False: the move is over.
  result<bool> move_page(std::span<const seen_message> page) {
    const auto step =
        order_.rate == 0 ? UINT64_MAX : std::max<std::uint64_t>(1, order_.rate / move_steps_per_second);
    while (!page.empty() && sent_ < order_.which.count_max) {
      if (!progress_.may_go_on(next_step_)) return false;
      auto picks = pick_from(page, std::min(step, order_.which.count_max - sent_));
      if (picks.empty()) continue;
      if (order_.rate != 0)
        next_step_ = std::chrono::steady_clock::now() +
                     std::chrono::microseconds{picks.size() * 1'000'000 / order_.rate};
      const auto why = order_.kind == move_kind::empty ? trash_reason::emptied : trash_reason::moved;
      if (const auto taken = take(take_messages{std::move(picks), entry_for(why)}); !taken)
        return taken.error();
    }
    return sent_ < order_.which.count_max;
  }

  // Takes messages off the front of the page, until so many are to go.
  std::vector<take_messages::pick> pick_from(std::span<const seen_message>& page, std::uint64_t count_max) {
    std::vector<take_messages::pick> picks;
    targets_.clear();
    coming_.clear();
    const auto size_before = page.size();
    for (; !page.empty() && picks.size() < count_max; page = page.subspan(1)) {
      if (!chooser_.wants(page.front())) continue;
      auto pick = pick_of(page.front());
      if (pick) {
        picks.push_back(std::move(*pick));
        continue;
      }
      progress_.note([&](http::move_status& status) {
        if (status.kept++ == 0) status.why = why_kept(page.front(), pick.error());
      });
    }
    progress_.note([&](http::move_status& status) { status.read += size_before - page.size(); });
    return picks;
  }

  result<take_messages::pick> pick_of(const seen_message& seen) {
    const auto way = chooser_.way_of(seen);
    if (!way) return way.error();
    take_messages::pick pick{seen.at, way->copy};
    for (const auto& queue : way->queues) pick.targets.push_back(node_.actors->port_for(*queue));
    if (pick.copy && pick.targets.empty())
      pick.targets.push_back(node_.actors->find(pick.copy->routing_key()));
    for (const auto& target : pick.targets) {
      if (target && (target->subscriber || target->described == mqtt_subscribers_queue)) continue;
      if (!target || (target->is_forwarding_port() && !target->is_proxy()))
        return refused("its target cannot be reached");
      if (is_full(*working_port{*target})) return refused(target->described + " is full");
    }
    for (const auto& target : pick.targets) ++coming_[target->id];
    if (pick.targets.size() != 1) return pick;
    if (const working_port target{*pick.targets.front()};
        !target->stream && !target->delays && !target->is_proxy() && !target->is_forwarding_port())
      targets_.try_emplace(target->origin->name, sequence{target->last_given().value + 1});
    return pick;
  }

  // A queue that refuses publishes beyond its limit gets no more than fit. For one of another node, the outbox waits.
  [[nodiscard]] bool is_full(queue_port& target) {
    const auto rules = target.rules();
    if (target.is_proxy() || rules->on_overflow == mailbox_rules::overflow::drop_head) return false;
    if (!coming_.contains(target.id)) {
      // Its figures have the last step's copies when it has answered anything since.
      const queue_handle asked{source_.vhost, target.origin->name, target.id, nullptr,
                               target.shared_from_this()};
      if (!asked.ask(look_into{sequence_end})) return true;
    }
    const auto coming = coming_[target.id];
    return target.is_full() || (rules->length_max && target.ready + coming >= *rules->length_max);
  }

  result<void> remove_queue() {
    const auto& queue = *source_.definition;
    auto entry = entry_for(trash_reason::deleted);
    if (entry && !source_.port->stream) {
      if (const auto written = source_.ask(write_through{.with_transient = true}); !written)
        return written.error();
    }
    const std::uint64_t count =
        source_.waiting_count() + (source_.port->stream ? 0 : source_.port->held.load());
    const std::uint64_t size = source_.port->ready_size;
    if (entry) {
      entry->count = count;
      entry->size = size;
      entry->sequences.add({{}, sequence_end});
      node_.bin.for_each([&](const trash_entry& earlier) {
        if (earlier.mailbox == queue.id) entry->sequences.remove(earlier.sequences);
      });
      entry->definition = {queue.durable, queue.auto_delete, queue.arguments, {}};
      source_.vhost.port->snapshot()->for_each_binding([&](const binding_definition& b) {
        if (b.kind == destination_kind::queue && b.destination == queue.name)
          entry->definition.bindings.push_back({b.source, b.routing_key, b.arguments});
      });
    }
    const auto into = entry ? std::make_shared<const trash_entry>(std::move(*entry)) : nullptr;
    auto removed = source_.vhost.remove({source_.port, {queue.id, queue.name, into}});
    if (removed) note_sent(count, size, into != nullptr);
    return removed;
  }

  // --- a trial ---

  [[nodiscard]] result<std::optional<seen_message>> find_copy(const queue_handle& queue,
                                                              sequence from) const {
    std::optional<seen_message> found;
    const auto read = queue.read({from, sequence_end}, queue_handle::page_size, [&](auto page) {
      for (const auto& seen : page) {
        if (const auto mark = move_mark_of(*seen.message); mark && mark->move == id_) found = seen;
      }
      return !found;
    });
    if (!read) return read.error();
    return found;
  }

  // Says why the tried message has died into the queue that it came from; nothing: it has not.
  [[nodiscard]] result<std::optional<std::string>> find_death(const queue_handle& target,
                                                              sequence last_before) const {
    // A dead letter is in its queue when the erasure of its message is written.
    if (const auto written = target.ask(write_through{}); !written) return written.error();
    const auto again = find_copy(source_, {last_before.value + 1});
    if (!again) return again.error();
    if (!*again) return std::optional<std::string>{};
    const auto death = summary_of(**again, node_, 0);
    return std::optional{death.death_text.empty() ? death.death_reason : death.death_text};
  }

  result<void> await_fate(sequence last_before) {
    const auto name = targets_.empty() ? std::string{} : targets_.begin()->first;
    const auto tell = [&](const char* fate, const std::string& reason = {}) -> result<void> {
      progress_.note([&](http::move_status& status) {
        status.fate = fate;
        status.fate_queue = name;
        status.fate_reason = reason;
      });
      return {};
    };
    const auto target = queue_handle::open(source_.vhost, name);
    // Between two journals, the copy or its dead letter may be on its way.
    if (!target || !target->port || target->port->group != source_.port->group) return tell("unknown");
    const auto until = std::chrono::steady_clock::now() + fate_time;
    for (;;) {
      const auto copy = find_copy(*target, targets_.begin()->second);
      if (!copy) return copy.error();
      if (!*copy) break;
      if ((*copy)->failures != 0) {
        const auto trouble = node_.problems.find(std::array{problem_kind::failing}, target->port->path);
        return tell("fails", trouble ? trouble->reason : "");
      }
      const auto now = std::chrono::steady_clock::now();
      if (now >= until || target->port->consumers == 0 || !progress_.may_go_on(now + fate_interval))
        return tell((*copy)->state == message_state::held ? "held" : "waits");
    }
    const auto death = find_death(*target, last_before);
    if (!death) return death.error();
    return *death ? tell("died", **death) : tell("taken");
  }

  const queue_handle& source_;
  const http::move_order& order_;
  move_progress& progress_;
  node_context& node_;
  const trash_id id_;
  const move_chooser chooser_;

  std::uint64_t sent_ = 0;
  std::chrono::steady_clock::time_point next_step_{};
  // The present step sends copies there: those that an undo can take back, and how many in all.
  std::map<std::string, sequence> targets_;
  std::map<mailbox_id, std::uint64_t> coming_;
};

void add_to_groups(http::move_plan& plan, const std::string& target, bool is_actor) {
  const auto has_room = [](const auto& groups, const std::string& name) {
    return groups.size() < http::move_plan::targets_max || groups.contains(name);
  };
  if (!is_actor) {
    if (has_room(plan.target_queues, target)) ++plan.target_queues[target];
    return;
  }
  const auto kind = target.substr(0, target.find('/'));
  if (!has_room(plan.target_kinds, kind)) return;
  auto& group = plan.target_kinds[kind];
  ++group.count;
  if (group.actors.size() < http::move_plan::target_kind::actors_max)
    group.actors.insert(std::hash<std::string>{}(target));
}

void add_to_plan(http::move_plan& plan, const seen_message& seen, const move_chooser::way& way) {
  ++plan.count;
  plan.size += seen.message->body().size();
  if (move_mark_of(*seen.message)) ++plan.moved_before;
  const auto count = [&](const std::string& target, bool is_actor) {
    add_to_groups(plan, target, is_actor);
    const bool is_listed =
        plan.targets.size() < http::move_plan::targets_max || plan.targets.contains(target);
    ++(is_listed ? plan.targets[target] : plan.to_others);
  };
  for (const auto& queue : way.queues) count(queue->name, queue->of_actor);
  if (way.copy && way.queues.empty())
    count(std::string{way.copy->routing_key()}, way.copy->routing_key() != parking_queue);
}

// Adds what the move would take from this source, and stops reading at `until`.
result<void> extend_plan(http::move_plan& plan, const queue_handle& source, const http::move_order& order,
                         std::chrono::steady_clock::time_point until) {
  if (auto allowed = check_move(source, order); !allowed) return allowed;
  if (empties_whole(order)) {
    plan.count = source.waiting_count();
    plan.size = source.port->ready_size;
    plan.up_to = source.last_place().value;
    return {};
  }
  const move_chooser chooser{source, order, {}};
  const auto read =
      source.read({{order.which.from}, {order.which.up_to}}, queue_handle::page_size, [&](auto page) {
        for (const auto& seen : page) {
          if (plan.count == order.which.count_max) return false;
          plan.up_to = seen.at.value;
          if (!chooser.wants(seen)) continue;
          if (const auto way = chooser.way_of(seen)) {
            add_to_plan(plan, seen, *way);
          } else if (plan.kept++ == 0) {
            plan.why = why_kept(seen, way.error());
          }
        }
        plan.is_complete = std::chrono::steady_clock::now() < until;
        return plan.is_complete;
      });
  if (!read) return read.error();
  return {};
}

}  // namespace

result<http::move_plan> plan_move(const queue_handle& source, const http::move_order& order) {
  http::move_plan plan;
  const auto planned = extend_plan(plan, source, order, std::chrono::steady_clock::now() + plan_time);
  if (!planned) return planned.error();
  return plan;
}

http::move_plan plan_move_of_actors(const vhost_handle& vhost, const http::move_order& order) {
  http::move_plan plan;
  const auto until = std::chrono::steady_clock::now() + plan_time;
  for (const auto& name : order.actors) {
    if (std::chrono::steady_clock::now() >= until) {
      plan.is_complete = false;
      break;
    }
    const auto source = queue_handle::open(vhost, name);
    const auto planned = source ? extend_plan(plan, *source, order, until) : source.error();
    if (!planned && plan.why.empty()) plan.why = planned.error().text;
  }
  plan.up_to = 0;  // each actor has its own positions
  return plan;
}

result<void> carry_out_move_of_actors(const vhost_handle& vhost, const http::move_order& order,
                                      move_progress& progress) {
  result<void> outcome;
  for (const auto& name : order.actors) {
    if (!progress.may_go_on()) break;
    const auto source = queue_handle::open(vhost, name);
    auto moved = source ? carry_out_move(*source, order, progress) : source.error();
    if (!moved && outcome) outcome = std::move(moved);
  }
  return outcome;
}

result<void> carry_out_move(const queue_handle& source, const http::move_order& order,
                            move_progress& progress) {
  if (auto allowed = check_move(source, order); !allowed) return allowed;
  const bool has_no_copy = order.kind == move_kind::empty || order.kind == move_kind::remove;
  if (has_no_copy && !order.erases && source.vhost.node().disk_low && source.waiting_count() != 0) {
    return refused("disk space is low, so the trash cannot keep the messages of " + quoted_name(source.name) +
                   ": erase them permanently with --erase (\"erase\": true)");
  }
  return running_move{source, order, progress}.run();
}

}  // namespace posthorn
