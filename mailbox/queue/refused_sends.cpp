#include "mailbox/queue/refused_sends.hpp"

#include <iterator>

namespace posthorn {

bool refused_sends::must_wait(const sender_stamp& message, std::int64_t now) {
  if (senders_.empty()) return false;
  forget_silent(now);
  const auto found = senders_.find(message.sender);
  if (message.position == 0 || found == senders_.end()) return false;
  auto& refusals = found->second.refusals;
  if (const auto own = refusals.find(message.position); own != refusals.end()) {
    found->second.heard_at = now;
    const auto refused_as = own->second;
    // This also removes the message itself if it is the first that remains.
    while (!refusals.empty() && refusals.begin()->first <= message.position &&
           refusals.begin()->second <= refused_as) {
      refusals.erase(refusals.begin());
      --count_;
    }
  }
  if (refusals.empty()) {
    senders_.erase(found);
    return false;
  }
  if (refusals.begin()->first > message.position) return false;
  note(found->second, message.position);
  return true;
}

void refused_sends::on_refused(const sender_stamp& message, std::int64_t now) {
  if (message.position == 0) return;
  forget_silent(now);
  if (count_ >= count_max && !senders_.contains(message.sender)) return;
  auto& sender = senders_[message.sender];
  sender.heard_at = now;
  note(sender, message.position);
}

void refused_sends::note(waiting_sender& of, std::uint64_t position) {
  if (count_ >= count_max && !of.refusals.contains(position)) return;
  if (of.refusals.insert_or_assign(position, ++last_refusal_).second) ++count_;
}

void refused_sends::forget_silent(std::int64_t now) {
  if (now < next_check_) return;
  next_check_ = now + silence_max;
  for (auto one = senders_.begin(); one != senders_.end();) {
    const bool is_silent = now - one->second.heard_at >= silence_max;
    if (is_silent) count_ -= one->second.refusals.size();
    one = is_silent ? senders_.erase(one) : std::next(one);
  }
}

}  // namespace posthorn
