// The part of a mailbox that locks messages for transactions, and admits their publishes.
#include "mailbox/queue/mailbox.hpp"

#include "mailbox/queue/mailbox_selection.hpp"

#include <algorithm>
#include <utility>

namespace posthorn {

message_size message_size::of(const envelope& message) noexcept {
  return {static_cast<std::uint32_t>(message.body().size()),
          static_cast<std::uint32_t>(size_of_properties(message))};
}

void mailbox::set_reserved(std::uint64_t count, std::uint64_t size) noexcept {
  if (!book_) return;
  book_->reserved_count = count;
  book_->reserved_size = size;
}

bool mailbox::admits(std::span<const message_size> messages) const {
  if (!book_ || book_->rules->on_overflow == mailbox_rules::overflow::drop_head) return true;
  auto count = ready_count() + book_->reserved_count;
  auto size = ready_size_ + book_->reserved_size;
  // As with plain publishes, messages do not count if a waiting consumer will take them.
  const auto wanted = consumer_capacity(count + messages.size());
  bool was_full = book_->refuses;
  for (const auto& one : messages) {
    if (exceeds_limits(count, size, std::min(count, wanted), one.body, std::exchange(was_full, false)))
      return false;
    ++count;
    size += std::uint64_t{one.body} + (book_->rules->counts_properties() ? one.properties : 0);
  }
  return true;
}

template <class Each>
void mailbox::for_each_held(consumer_id id, std::span<const sequence_range> which, Each each) {
  const auto found = holders_.find(id);
  if (found == holders_.end()) return;
  auto& held = found->second->held;
  for (const auto& range : which) {
    for (auto i = index_from(held, range.first); i < held.size() && held[i].at <= range.last; ++i) {
      if (!held[i].gone()) each(held[i]);
    }
  }
}

// It exists before the first lock, so that a detached message never invalidates an iterator of `holders_`.
void mailbox::add_detached_holder() { holder_of({.id = detached_holder}).fetches = true; }

std::optional<mailbox::locked_messages> mailbox::lock(std::span<const held_answer> answers) {
  add_detached_holder();
  std::vector<entry*> locked;
  const auto lock_range = [&](consumer_id id, const sequence_range& range) {
    const auto before = locked.size();
    for_each_held(id, {&range, 1}, [&locked](entry& e) {
      if (!e.is_locked) locked.push_back(&e);
      e.is_locked = true;
    });
    return locked.size() > before && locked.size() - before - 1 == range.last.value - range.first.value;
  };
  const auto lock_answer = [&](const held_answer& one) {
    return !comes_back(one.how) && std::ranges::all_of(one.which, [&](const sequence_range& range) {
      return lock_range(one.holder, range);
    });
  };
  if (!std::ranges::all_of(answers, lock_answer)) {
    for (auto* e : locked) e->is_locked = false;
    return std::nullopt;
  }
  locked_messages out;
  for (const auto* e : locked) {
    if (!e->persistent() && e->where != kept::in_store) continue;
    if (!stored(*e)) out.last_unwritten = std::max(out.last_unwritten, e->at);
    if (out.stored.empty() || out.stored.back().last.value + 1 != e->at.value)
      out.stored.push_back({e->at, e->at});
    out.stored.back().last = e->at;
  }
  return out;
}

void mailbox::lock_ready(std::span<const sequence_range> which, const store_reader& read, std::int64_t now) {
  add_detached_holder();
  claim(detached_holder, which, read, now);
  for_each_held(detached_holder, which, [](entry& e) { e.is_locked = true; });
}

void mailbox::unlock(consumer_id id, std::span<const sequence_range> which) {
  for_each_held(id, which, [](entry& e) { e.is_locked = false; });
}

void mailbox::forget_locked(consumer_id id, std::span<const sequence_range> which, effects& out) {
  for_each_held(id, which, [](entry& e) {
    e.is_locked = false;
    if (e.persistent() || e.where == kept::in_store) e.where = kept::in_memory;
  });
  acknowledge(id, which, out);
}

}  // namespace posthorn
