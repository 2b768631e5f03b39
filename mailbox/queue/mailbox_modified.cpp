// The part of a mailbox that keeps what consumers have modified: see modification.hpp.
#include "mailbox/queue/mailbox.hpp"

#include "mailbox/message/amqp10_annotations.hpp"
#include "mailbox/queue/mailbox_selection.hpp"

#include <utility>

namespace posthorn {

const modification& mailbox::modification_of(sequence at) const {
  static const modification none;
  return is_modified(at) ? book_->modified.at(at) : none;
}

void mailbox::set_modification(sequence at, modification change) {
  if (!book_) book_ = std::make_unique<rule_book>();
  auto& known = book_->modified[at];
  book_->annotations_size -= known.annotations.size();
  known = std::move(change);
  book_->annotations_size += known.annotations.size();
}

bool mailbox::modify(consumer_id holder, std::span<const sequence_range> which, const modification& change) {
  const auto found = holders_.find(holder);
  if (found == holders_.end()) return true;
  auto& held = found->second->held;
  bool is_complete = true;
  for (const auto& range : which) {
    for (auto i = index_from(held, range.first); i < held.size() && held[i].at <= range.last; ++i) {
      entry& e = held[i];
      if (e.gone()) continue;
      const auto& earlier = modification_of(e.at).annotations;
      auto merged =
          change.annotations.empty() ? earlier : amqp10::merge_annotations(earlier, change.annotations);
      if (merged.size() > modification::annotations_size_max) merged = change.annotations;
      const auto others = book_ ? book_->annotations_size - earlier.size() : 0;
      if (others + merged.size() > limits_.annotations_max) {
        merged = earlier;
        is_complete = false;
      }
      set_modification(e.at, {std::move(merged), change.due});
      (void)counts_of(e);
      store_counts(e);
    }
  }
  return is_complete;
}

envelope_ptr mailbox::annotated(sequence at, envelope_ptr message) const {
  const auto& annotations = modification_of(at).annotations;
  if (annotations.empty()) return message;
  auto copy = amqp10::with_annotations(message, annotations);
  copy->set_trace_mark(message->trace_mark());
  return copy;
}

void mailbox::restore_delays(const store_reader& read, std::int64_t now) {
  if (!book_) return;
  std::vector<sequence_range> delayed;
  for (const auto& [at, change] : book_->modified) {
    if (change.due > now && !book_->parked.contains(at)) delayed.push_back({at, at});
  }
  constexpr consumer_id nobody{};
  claim(nobody, delayed, read, now);
  return_unsent(nobody, delayed, now);
}

}  // namespace posthorn
