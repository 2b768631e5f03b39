#include "durable/turns/pending_replies.hpp"

#include "broker/interfaces/requests.hpp"
#include "durable/turns/remote_actor.hpp"
#include "mailbox/message/properties.hpp"

#include <algorithm>
#include <iterator>

namespace posthorn {

void pending_replies::queries::settle(bool is_rejected) const {
  if (!from) return;
  settled out;
  for (const auto& one : messages) out.settlements.push_back({one.from, one.number, one.number, is_rejected});
  caf::anon_send(from, std::move(out));
}

void pending_replies::take_queries(publish_batch& publishes, const message_handler& handler,
                                   batch_number last_message, batch_number next) {
  auto& all = publishes.messages;
  const auto is_other = [&handler](const arrival& one) { return !handler.is_query(*one.message); };
  if (std::all_of(all.begin(), all.end(), is_other)) return;
  const auto first = std::stable_partition(all.begin(), all.end(), is_other);
  waiting_.push_back({first == all.begin() ? last_message : next,
                      publishes.from,
                      {std::make_move_iterator(first), std::make_move_iterator(all.end())}});
  all.erase(first, all.end());
}

void pending_replies::reject_receipts(publish_batch& publishes) {
  queries receipts{0, publishes.from, {}};
  std::erase_if(publishes.messages, [&receipts](const arrival& one) {
    const auto properties = one.message->properties();
    // The node repeats the evaluation of a watch.
    const bool is_receipt = (text_property(properties, property::type) == requests::poll_type &&
                             requests::options::of(properties).received) ||
                            (!one.message->persistent() &&
                             correlation_id_of(properties).value_or("").starts_with(requests::watch_prefix));
    if (is_receipt) receipts.messages.push_back(one);
    return is_receipt;
  });
  if (!receipts.messages.empty()) receipts.settle(/*is_rejected=*/true);
}

bool pending_replies::run(message_handler& handler, batch_number written, batch_number last_turn,
                          std::int64_t now) {
  auto* const remote = handler.remote();
  if (remote != nullptr && remote->delays_queries()) return false;
  auto* const worker = remote != nullptr ? remote->as_actor() : nullptr;
  bool has_run = false;
  while (!waiting_.empty() && waiting_.front().after <= written) {
    auto& next = waiting_.front();
    std::erase_if(next.messages, [&](const arrival& one) {
      const auto number = worker != nullptr ? worker->start_query(one.message) : 0;
      if (number == 0) {
        handler.answer_query(one.message, next.replies, now);
      } else {
        in_workers_.emplace(number, queries{0, next.from, {one}});
      }
      return number != 0;
    });
    next.after = last_turn;
    next.messages.empty() ? waiting_.pop_front()
                          : answered_.splice(answered_.end(), waiting_, waiting_.begin());
    has_run = true;
  }
  while (const auto number = worker != nullptr ? worker->next_ended_query() : 0) {
    auto& ended = answered_.emplace_back(std::move(in_workers_.at(number)));
    in_workers_.erase(number);
    handler.answer_query(ended.messages.front().message, ended.replies, now);
    ended.after = last_turn;
    has_run = true;
  }
  return has_run;
}

void pending_replies::release(journal& of, batch_number written) {
  for (; !answered_.empty() && answered_.front().after <= written; answered_.pop_front()) {
    of.when_leading([done = std::make_shared<queries>(std::move(answered_.front()))] {
      done->replies.hand_over();
      done->settle(/*is_rejected=*/false);
    });
  }
  for (; !orders_.empty() && orders_.front().first <= written; orders_.pop_front())
    orders_.front().second->report({});
}

void pending_replies::recall_from_workers() {
  const auto later = waiting_.begin();
  for (auto& [number, one] : std::exchange(in_workers_, {})) waiting_.insert(later, std::move(one));
}

void pending_replies::reject_all() {
  answered_.splice(answered_.end(), waiting_);
  for (const auto& one : std::exchange(answered_, {})) one.settle(/*is_rejected=*/true);
  for (const auto& [number, one] : std::exchange(in_workers_, {})) one.settle(/*is_rejected=*/true);
  orders_.clear();
}

}  // namespace posthorn
