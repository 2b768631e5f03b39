#include "broker/queues/dead_letters/unhandled_letters.hpp"

namespace posthorn {

void unhandled_letters::on_arrived(std::span<const loaded_message> letters) {
  for (const auto& one : letters) {
    if (one.at < next_) add(*one.message);
  }
}

std::optional<std::int64_t> unhandled_letters::update(const mailbox& box, const mailbox::store_reader& read,
                                                      std::int64_t now) {
  const auto page = box.look(next_, load_request::count_most, read);
  for (const auto& one : page.messages) {
    add(*one.message);
    next_ = {one.at.value + 1};
  }
  if (page.next) {
    next_ = *page.next;
    return now;
  }
  previous_ = 0;
  const auto total = box.whole_count();
  if (handled_ == 0) unhandled_ = std::min(unhandled_, total);
  if (unhandled_ == 0) handled_ = std::min(handled_, total);
  if (handled_ + unhandled_ == total) return std::nullopt;
  if (now < recount_at_) return recount_at_;
  // A queue that a consumer drains is read again at no more than this many letters per millisecond.
  constexpr std::uint64_t recount_rate = 20;
  recount_at_ = now + static_cast<std::int64_t>(total / recount_rate);
  previous_ = unhandled_;
  handled_ = unhandled_ = 0;
  next_ = {};
  return now;
}

}  // namespace posthorn
