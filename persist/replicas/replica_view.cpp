#include "persist/replicas/replica_view.hpp"

#include "persist/lmdb/pages_ahead.hpp"
#include "persist/tables/stream_spans.hpp"

#include <algorithm>

namespace posthorn {

namespace {

// Follows a walk over the stored messages of a mailbox, and fails if the walk passes one that the outlines name.
class gap_check {
public:
  gap_check(replica_tables tables, mailbox_id mailbox, const sequence_set& erased, sequence_range where)
      : tables_{tables}, mailbox_{mailbox}, erased_{erased}, next_{where.first}, last_{where.last} {}

  // The walk has found no message before this sequence that it has not reported to `pass`.
  result<void> reach(sequence at) {
    while (next_ < at && next_ <= last_) {
      next_ = erased_.first_outside(next_);
      if (at <= next_ || last_ < next_) break;
      const auto named = first_outlined();
      if (!named) return named.error();
      next_ = std::min(*named, at);
      if (next_ < at && next_ <= last_ && !erased_.contains(next_)) {
        return corrupted("message " + std::to_string(next_.value) + " of mailbox " +
                         std::to_string(mailbox_.value) + " is missing");
      }
    }
    return {};
  }
  void pass(sequence at) noexcept { next_ = std::max(next_, sequence{at.value + 1}); }

private:
  // Returns `sequence_end` if no outline is left.
  result<sequence> first_outlined() {
    if (!is_exhausted_ && (block_.empty() || block_.back().at < next_)) {
      is_exhausted_ = true;
      const auto take = [this](std::string_view key, auto content) {
        block_ = decode_outlines({id_key::read(as_key(key))}, content);
        is_exhausted_ = block_.empty() || block_.back().at < next_;
        return is_exhausted_;
      };
      if (auto r = tables_.each_outline_block(mailbox_, take, next_); !r) return r.error();
    }
    if (is_exhausted_) return sequence_end;
    return std::partition_point(block_.begin(), block_.end(),
                                [this](const auto& one) { return one.at < next_; })
        ->at;
  }

  replica_tables tables_;
  mailbox_id mailbox_;
  const sequence_set& erased_;
  sequence next_, last_;
  std::vector<message_outline> block_;
  bool is_exhausted_ = false;
};

}  // namespace

result<sequence_set> replica_view::gone() const {
  if (is_dropped_) return sequence_set{{{0}, sequence_end}};
  const auto graves = stored_.erasures.of_mailbox(stored_.txn, id_);
  if (!graves) return graves.error();
  auto out = unwritten_.delta.erased;
  for (const auto& range : *graves) out.add({range.first, std::min(range.last, sequence_end)});
  return out;
}

result<void> replica_view::each_message(sequence_range where, const visitor& visit) const {
  const auto erased = gone();
  if (!erased) return erased.error();
  return walk(where, *erased, visit);
}

result<std::vector<stream_segment>> replica_view::spans(sequence up_to) const {
  auto out = spans_to_count(stored_.txn.handle(), stored_.tables.stream_spans, id_, up_to);
  if (!out) return out;
  const auto erased = unwritten_.delta.erased.ranges();
  std::erase_if(*out, [&](const stream_span& span) {
    const auto next = std::partition_point(erased.begin(), erased.end(),
                                           [&](const auto& one) { return one.last < span.first; });
    return is_dropped_ || (next != erased.end() && next->first <= span.last);
  });
  return out;
}

result<void> replica_view::each_outline(sequence_range where,
                                        const std::function<void(const message_outline&)>& visit) const {
  const auto erased = gone();
  if (!erased) return erased.error();
  const visitor visit_message = [&](sequence at, const message_record& one) {
    visit(outline_of(at, *one.message, one.expires_at));
    return true;
  };
  const auto up_to = where.last;
  auto next = where.first;  // all before it are visited
  const auto& young = unwritten_.messages;
  const auto visit_block = [&](std::string_view key, auto content) -> result<bool> {
    const sequence first{id_key::read(as_key(key))};
    if (up_to < first) return false;
    if (auto r = next < first ? walk({next, {first.value - 1}}, *erased, visit_message) : result<void>{}; !r)
      return r.error();
    // From the block's first unwritten message on, the messages themselves are read.
    const auto found =
        std::partition_point(young.begin(), young.end(), [&](const auto& one) { return one.at < first; });
    next = {outline_block_of(first).last.value + 1};
    if (found != young.end()) next = std::clamp(found->at, where.first, next);
    for (const auto& one : decode_outlines(first, content)) {
      if (where.first <= one.at && one.at < next && one.at <= up_to && !erased->contains(one.at)) visit(one);
    }
    return true;
  };
  auto read = stored_.read().each_outline_block(id_, visit_block, where.first);
  if (!read || up_to < next) return read;
  return walk({next, up_to}, *erased, visit_message);
}

result<void> replica_view::walk(sequence_range where, const sequence_set& erased,
                                const visitor& visit) const {
  auto c = cursor::open(stored_.txn.handle(), stored_.tables.messages);
  if (!c) return c.error();
  const auto& young = unwritten_.messages;
  auto next =
      std::partition_point(young.begin(), young.end(), [&](const auto& one) { return one.at < where.first; });
  pages_ahead ahead;
  gap_check gaps{stored_.read(), id_, erased, where};
  auto item = c->seek(message_key{id_, where.first});
  while (item) {
    if (*item && (*item)->key.size() < message_key::size)
      return corrupted("a message's key has an invalid size");
    const bool is_its = *item && message_key::mailbox_of((*item)->key) == id_;
    const auto at = is_its ? message_key::sequence_of((*item)->key) : sequence_end;
    if (is_its && at >= sequence_end) return corrupted("a message's key has no valid sequence");
    if (auto r = gaps.reach(at); !r) return r;
    if (is_its && (*item)->key.size() == message_key::size) gaps.pass(at);
    bool is_replaced = false;
    for (; next != young.end() && next->at <= std::min(at, where.last); ++next) {
      auto message = envelope::read_stored(next->bytes);
      if (!message) return message.error();
      message_record made{false, next->expires_at, std::move(*message)};
      if (!visit(next->at, made)) return {};
      is_replaced = next->at == at;
    }
    if (!is_its || where.last < at) return {};
    if (const auto kept = erased.first_outside(at); kept != at) {
      item = c->seek(message_key{id_, kept});
      continue;
    }
    if (!is_replaced && (*item)->key.size() == message_key::size) {
      ahead.on_value((*item)->value);
      auto message = read_message(*c, **item);
      if (!message) {
        return corrupted_by(
            "message " + std::to_string(at.value) + " of mailbox " + std::to_string(id_.value) + ": ",
            message.error());
      }
      if (!visit(at, *message)) return {};
    }
    item = c->next();
  }
  return item.error();
}

result<sequence> replica_view::used() const {
  if (is_dropped_) return unwritten_.delta.used;
  const auto standing = stored_.read().standing(id_);
  if (!standing) return standing.error();
  return std::max(standing->used, unwritten_.delta.used);
}

result<std::map<sequence, past_deliveries::returned_message>> replica_view::counts(
    sequence_range where) const {
  auto out = unwritten_.delta.counts;
  if (!is_dropped_) {
    const auto written = stored_.read().counts(id_, where);
    if (!written) return written.error();
    for (const auto& one : *written) out.try_emplace(one.at, one);
  }
  std::erase_if(out, [](const auto& one) { return one.second.is_nothing(); });
  return out;
}

result<std::map<std::string, std::string>> replica_view::records() const {
  auto out = stored_.read().records(id_);
  if (!out) return out;
  if (is_dropped_) out->clear();
  for (const auto& [key, value] : unwritten_.delta.records) (*out)[key] = value;
  std::erase_if(*out, [](const auto& one) { return one.second.empty(); });
  return out;
}

result<std::vector<trash_entry>> replica_view::bin_parts() const {
  auto out = stored_.tables.bin.read_parts(stored_.txn.handle(), id_);
  if (!out) return out;
  if (is_dropped_) out->clear();
  for (const auto& step : unwritten_.delta.bin) {
    const auto* part = std::get_if<trash_entry>(&step);
    std::erase_if(*out, [&](const trash_entry& known) {
      if (part == nullptr) return known.id == std::get<trash_id>(step);
      return known.id == part->id && known.sequences.last() == part->sequences.last();
    });
    if (part != nullptr) out->push_back(*part);
  }
  return out;
}

}  // namespace posthorn
