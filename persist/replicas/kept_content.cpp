#include "persist/replicas/kept_content.hpp"

#include "persist/lmdb/record.hpp"
#include "persist/tables/stream_spans.hpp"

#include <algorithm>
#include <vector>

namespace posthorn {

namespace {

enum class kept_kind : char { messages = 'm', segment = 's' };

// A description is a sorted array of these, with big-endian numbers.
struct kept_item {
  static constexpr std::size_t stored_size = 41;

  mailbox_id mailbox{};
  kept_kind kind = kept_kind::messages;
  // The last and the first sequence of a run, or the base and the generation of a segment.
  std::uint64_t key = 0, subkey = 0;
  std::uint64_t size = 0, checksum = 0;

  [[nodiscard]] std::string encoded() const {
    std::string out{as_text(id_key{mailbox.value})};
    out += static_cast<char>(kind);
    for (const auto number : {key, subkey, size, checksum}) big_endian::append(out, number);
    return out;
  }
};

kept_item kept_item_of(const segment_id& id, std::uint64_t size = 0, std::uint64_t checksum = 0) noexcept {
  return {
      id.partition, kept_kind::segment, static_cast<std::uint64_t>(id.name.base), id.name.generation, size,
      checksum};
}

// Walks over the items of one mailbox and kind, beginning with the first that is not less than `from`.
class kept_items {
public:
  kept_items(std::string_view description, const kept_item& from) : rest_{description}, from_{from} {
    const auto key = from.encoded();
    std::size_t low = 0, high = rest_.size() / kept_item::stored_size;
    while (low < high) {
      const auto middle = low + (high - low) / 2;
      if (rest_.substr(middle * kept_item::stored_size, kept_item::stored_size) < key) {
        low = middle + 1;
      } else {
        high = middle;
      }
    }
    rest_.remove_prefix(low * kept_item::stored_size);
  }

  std::optional<kept_item> next() {
    if (rest_.size() < kept_item::stored_size) return std::nullopt;
    const auto number = [this](std::size_t at) { return id_key::read(as_key(rest_.substr(at))); };
    const kept_item out{{number(0)}, static_cast<kept_kind>(rest_[8]), number(9), number(17), number(25),
                        number(33)};
    rest_.remove_prefix(kept_item::stored_size);
    return out.mailbox == from_.mailbox && out.kind == from_.kind ? std::optional{out} : std::nullopt;
  }

private:
  std::string_view rest_;
  kept_item from_;
};

// Returns nullopt if there is no such message.
result<std::optional<std::uint64_t>> checksum_of_message(const store_snapshot& from, mailbox_id stream,
                                                         sequence at) {
  const mailbox_extract none{stream};
  std::optional<std::uint64_t> out;
  const auto read =
      replica_view{from, none}.each_message({at, at}, [&out](sequence, const message_record& one) {
        out = seed_of_key(one.message->is_encrypted() ? one.message->bytes() : one.message->body());
        return false;
      });
  if (!read) return read.error();
  return out;
}

// Returns the first run of adjacent spans in the range that is worth skipping, cut to the range.
result<std::optional<sequence_range>> first_spanned_run(const store_snapshot& from, mailbox_id stream,
                                                        sequence_range within) {
  sequence_range run;
  std::uint64_t size = 0;
  const auto take = [&](const stream_span& span) {
    if (within.last < span.first) return false;
    if (size == 0 || span.first.value != run.last.value + 1) {
      if (size >= skipped_size_min) return false;
      run.first = std::max(span.first, within.first);
      size = 0;
    }
    run.last = std::min(span.last, within.last);
    size += span.size;
    return true;
  };
  if (auto r = each_stream_span(from.txn.handle(), from.tables.stream_spans, stream, within.first, take); !r)
    return r.error();
  return size >= skipped_size_min ? std::optional{run} : std::nullopt;
}

// The description is empty if the stream cannot be read, so that it is erased.
std::string describe_kept_stream(const store_snapshot& from, mailbox_id stream) {
  std::string out;
  for (sequence next{};;) {
    const auto run = first_spanned_run(from, stream, {next, sequence_end});
    if (!run) return {};
    if (!*run) return out;
    const auto checksum = checksum_of_message(from, stream, (*run)->last);
    if (!checksum || !*checksum) return {};
    out += kept_item{stream, kept_kind::messages, (*run)->last.value, (*run)->first.value, 0, **checksum}
               .encoded();
    next = {(*run)->last.value + 1};
  }
}

result<void> keep_only_segments(replica_transaction& txn, group_id group, mailbox_id mailbox,
                                const segment_audit* audit, std::string& description) {
  if (auto r = txn.erase_mailbox(group, mailbox); !r) return r;
  const auto segments = txn.segments().list(mailbox);
  if (!segments) return txn.drop_segments(mailbox);
  const auto size_before = description.size();
  for (const auto& one : *segments) {
    if (audit == nullptr || audit->is_intact({mailbox, one.name})) {
      description += kept_item_of({mailbox, one.name}, one.size, one.checksum).encoded();
    } else if (auto r = txn.drop_segment(mailbox, one.name); !r) {
      return r;
    }
  }
  if (description.size() == size_before) return {};
  // The partition stays in the group, so that a slice or an erasure of the group finds its segments.
  return txn.write({.group = group, .mailboxes = {{.id = mailbox}}});
}

result<std::vector<std::string>> all_members_of(const store_snapshot& from, group_id group,
                                                replica_key kind) {
  std::vector<std::string> out;
  const auto listed = from.read().each_member(group, kind, {}, [&out](std::string_view member, auto) {
    out.emplace_back(member);
    return true;
  });
  if (!listed) return listed.error();
  return out;
}

}  // namespace

bool segment_audit::step(const store_snapshot& from, group_id group) {
  constexpr std::uint64_t step_size = std::uint64_t{4} << 20U;
  const auto segments = from.segments();
  std::optional<segment_state> found;
  const auto look = [&](std::string_view member, auto) {
    if (const mailbox_id id{id_key::read(as_key(member))}; id != next_.partition) {
      next_ = {id};
      progress_ = {};
    }
    if (const auto next = segments.list(next_.partition, next_.name, 1); next && !next->empty())
      found = next->front();
    return !found;
  };
  const auto listed =
      from.read().each_member(group, replica_key::mailbox, as_text(id_key{next_.partition.value}), look);
  if (!listed || !found) return false;
  if (std::exchange(next_.name, found->name) != found->name) progress_ = {};
  const auto checked = segments.check(next_.partition, *found, progress_, step_size);
  if (checked && progress_.size < found->size) return true;
  if (checked) intact_.insert(next_);
  next_.name = name_after(next_.name);
  progress_ = {};
  return true;
}

result<std::string> clear_for_copy(replica_transaction& txn, const store_snapshot& before, group_id group,
                                   const segment_audit* audit) {
  const auto mailboxes = all_members_of(before, group, replica_key::mailbox);
  if (!mailboxes) return mailboxes.error();
  std::string description;
  for (const auto& member : *mailboxes) {
    const mailbox_id id{id_key::read(as_key(member))};
    if (const auto stream = audit == nullptr ? describe_kept_stream(before, id) : std::string{};
        !stream.empty()) {
      description += stream;
    } else if (auto r = keep_only_segments(txn, group, id, audit, description); !r) {
      return r.error();
    }
  }
  const auto actors = all_members_of(before, group, replica_key::path);
  if (!actors) return actors.error();
  for (const auto& path : *actors) {
    if (auto r = txn.erase_actor(group, path); !r) return r.error();
  }
  return description;
}

result<std::optional<sequence_range>> kept_content::common_messages(const store_snapshot& own,
                                                                    mailbox_id stream, sequence from) const {
  kept_items items{description_, {stream, kept_kind::messages, from.value}};
  while (const auto item = items.next()) {
    const sequence_range theirs{std::max(from, sequence{item->subkey}), {item->key}};
    if (theirs.last < theirs.first || theirs.last >= sequence_end) break;
    auto run = first_spanned_run(own, stream, theirs);
    if (!run) return run;
    if (!*run) continue;
    // This node lacks the message if the other one is ahead of its tables.
    const auto checksum = checksum_of_message(own, stream, theirs.last);
    if (!checksum) return checksum.error();
    if (checksum->value_or(item->checksum) == item->checksum) return run;
    break;
  }
  return std::optional<sequence_range>{};
}

result<std::optional<segment_place>> kept_content::common_segments(const store_snapshot& own,
                                                                   mailbox_id partition,
                                                                   segment_state first) const {
  const auto segments = own.segments();
  kept_items items{description_, kept_item_of({partition, first.name})};
  segment_place end;
  std::uint64_t size = 0;
  for (auto ours = first; const auto item = items.next();) {
    const kafka::segment_name name{static_cast<std::int64_t>(item->key), item->subkey};
    if (name != ours.name || item->size == 0 || item->size > ours.size) break;
    const auto prefix = item->size == ours.size ? result<segment_state>{ours}
                                                : segments.state_at(partition, ours, item->size);
    if (!prefix) return prefix.error();
    if (prefix->size != item->size || prefix->checksum != item->checksum) break;
    end = {name, item->size};
    size += item->size;
    const auto next = segments.list(partition, name_after(name), 1);
    if (!next) return next.error();
    if (item->size != ours.size || next->empty()) break;
    ours = next->front();
  }
  return size >= skipped_size_min ? std::optional{end} : std::nullopt;
}

}  // namespace posthorn
