#include "broker/queues/repair/mailbox_repairs.hpp"

#include <algorithm>
#include <utility>

namespace posthorn {

mailbox_repairs::~mailbox_repairs() {
  for (const auto& open : open_)
    open.order->answer(error{errc::unreachable, "the queue was deleted in the meantime"});
}

void mailbox_repairs::add(std::shared_ptr<repair_command> order) {
  // A look is open, too, while it reads: the lead may end then.
  const auto& what = order->what;
  open_.push_back({std::move(order), {of_.port.last_sequence.load(std::memory_order_relaxed)}});
  if (const auto* wanted = std::get_if<look_into>(&what)) {
    open_.back().order->answer(repair_outcome{look(*wanted)});
    return open_.pop_back();
  }
  if (const auto* through = std::get_if<write_through>(&what); through && through->with_transient)
    of_.box.store_ready();
}

message_page mailbox_repairs::look(const look_into& order) const {
  auto page = of_.box.look(order.from, order.count_max,
                           [this](const load_request& request) { return of_.writer.load(request); });
  for (auto& m : page.messages) m.came_at = of_.arrivals.time_of(m.at);
  return page;
}

void mailbox_repairs::go_on(effects& fx) {
  for (auto& open : open_) {
    if (!open.outcome) open.outcome = carry_out(open, fx);
    if (open.outcome && !open.is_under_way) of_.box.demand_batch();
  }
}

std::optional<repair_outcome> mailbox_repairs::carry_out(const open_order& open, effects& fx) {
  auto& what = open.order->what;
  if (auto* some = std::get_if<take_messages>(&what)) return take(*some, fx);
  if (auto* all = std::get_if<take_all_messages>(&what)) return take_all(*all, fx);
  if (const auto* back = std::get_if<restore_binned>(&what)) return restore(*back);
  if (auto* gone = std::get_if<erase_binned>(&what)) return erase(*gone, fx);
  return of_.box.is_written_up_to(open.last) ? std::optional{repair_outcome{}} : std::nullopt;
}

void mailbox_repairs::on_lead_lost() {
  for (const auto& open : std::exchange(open_, {})) {
    open.order->answer(
        error{errc::overloaded,
              of_.port.described + " changed its leader: check its remaining messages, and try again"});
  }
}

void mailbox_repairs::on_failure() {
  for (const auto& open : std::exchange(open_, {})) {
    open.order->answer(
        error{errc::overloaded,
              of_.port.described + " failed and was restarted: check its remaining messages, and try again"});
  }
}

void mailbox_repairs::on_batch_taken() {
  letters_lag_ = of_.letters.some_wait();
  for (auto& open : open_) open.is_under_way = open.outcome && !letters_lag_;
}

void mailbox_repairs::on_batch_answered(bool is_whole) {
  for (auto& open : std::exchange(open_, {})) {
    if (std::exchange(open.is_under_way, false) && is_whole) {
      open.order->answer(std::move(*open.outcome));
    } else {
      open_.push_back(std::move(open));
    }
  }
}

// --- messages leave ---------------------------------------------------------------------------------------------

// The picks come from an earlier look, and consumers went on since: so the mailbox is asked again.
repair_outcome mailbox_repairs::take(take_messages& order, effects& fx) {
  std::vector<seen_message> leaving;
  for (auto pick = order.picks.begin(); pick != order.picks.end();) {
    const auto width = order.picks.back().at.value - pick->at.value + 1;
    auto page = look({pick->at, std::min<std::size_t>(width, load_request::count_most)});
    auto seen = page.messages.begin();
    for (; pick != order.picks.end() && pick->at < page.next.value_or(sequence_end); ++pick) {
      while (seen != page.messages.end() && seen->at < pick->at) ++seen;
      if (seen != page.messages.end() && seen->at == pick->at && seen->waits() && send_copies(*pick))
        leaving.push_back(*seen);
    }
  }
  auto taken = of_.box.take_out(leaving, order.into ? mailbox::keep::in_bin : mailbox::keep::nowhere, fx);
  if (order.into) return put_into_bin(std::move(*order.into), std::move(taken));
  return {.count = taken.count, .size = taken.size};
}

// False: all of its targets are gone, and the message stays.
bool mailbox_repairs::send_copies(const take_messages::pick& pick) {
  if (!pick.copy) return true;
  const auto now = of_.port.origin->node.now();
  bool is_sent = false;
  for (const auto& target : pick.targets)
    is_sent = ((target->is_forwarding_port() || !target->is_closed()) &&
               of_.next.add(of_.port.origin->journal, *target, pick.copy, now)) ||
              is_sent;
  if (of_.port.path.empty()) of_.letters.note(of_.next, pick.at);  // a durable actor writes all at once
  return is_sent;
}

repair_outcome mailbox_repairs::take_all(take_all_messages& order, effects& fx) {
  if (order.into) return put_into_bin(std::move(*order.into), of_.box.bin_all());
  const auto size = of_.box.ready_size();
  return {.count = of_.box.purge(fx), .size = size};
}

repair_outcome mailbox_repairs::put_into_bin(trash_entry part, taken_messages taken) {
  if (taken.count == 0) return {};
  part.sequences = std::move(taken.sequences);
  part.count = taken.count;
  part.size = taken.size;
  of_.port.origin->node.bin.add(part);
  if (of_.port.durable) of_.next.writes.binned.push_back(std::move(part));
  return {.count = taken.count, .size = taken.size};
}

// --- entries leave the bin --------------------------------------------------------------------------------------

std::optional<repair_outcome> mailbox_repairs::restore(const restore_binned& order) {
  // Messages whose erasures lag behind are still in the store, and would be taken for ready ones.
  if (letters_lag_ || !of_.box.restore_from_bin(order.entry.sequences, order.counted)) return std::nullopt;
  take_out_of_bin(order.entry.id);
  return repair_outcome{.count = order.counted.count, .size = order.counted.size};
}

std::optional<repair_outcome> mailbox_repairs::erase(erase_binned& order, effects& fx) {
  if (!of_.writer.is_free()) return std::nullopt;
  const auto part = order.entry.sequences.take_ranges(message_trash::ranges_at_once);
  of_.box.erase_from_bin(part, fx, order.entry.sequences.empty() ? order.entry.count : 0);
  if (!order.entry.sequences.empty()) return std::nullopt;
  take_out_of_bin(order.entry.id);
  return repair_outcome{.count = order.entry.count, .size = order.entry.size};
}

void mailbox_repairs::take_out_of_bin(trash_id entry) {
  of_.port.origin->node.bin.remove(entry);
  if (of_.port.durable) of_.next.writes.unbinned.push_back(entry);
}

}  // namespace posthorn
