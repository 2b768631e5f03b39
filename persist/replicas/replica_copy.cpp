#include "persist/replicas/replica_copy.hpp"

#include "mailbox/message/encrypted_envelope.hpp"
#include "mailbox/message/outbox_ids.hpp"
#include "mailbox/queue/encrypted_annotations.hpp"
#include "persist/lmdb/record.hpp"
#include "persist/replicas/kept_content.hpp"
#include "persist/tables/actor_encryption.hpp"
#include "persist/tables/shared_bodies.hpp"

#include <deque>
#include <tuple>

namespace posthorn {

namespace {

// Its name has the kind (1 octet), the number (8) and the member. At the number 0 stands all that is no message and no event.
// An actor's entries follow its events: such a place has the highest number, and ends with a zero byte and the key.
// A partition's segments follow its messages in the same way, with base, generation and position as the key.
struct copy_place {
  static constexpr std::size_t segment_key_size = 24;

  replica_key kind = replica_key::mailbox;
  std::string member{};  // an id of 8 octets, or a path
  std::uint64_t number = 0;
  std::string entry{};

  [[nodiscard]] std::string name() const {
    std::string out(1, static_cast<char>(kind));
    big_endian::append(out, number);
    return entry.empty() ? out + member : out + name_key(member, entry);
  }
  [[nodiscard]] std::string_view first_member(replica_key of) const noexcept {
    return of == kind ? std::string_view{member} : std::string_view{};
  }
  [[nodiscard]] bool is_in(replica_key of, std::string_view whom) const noexcept {
    return of == kind && whom == member;
  }
  // Returns the first place of all if this one is before the segments.
  [[nodiscard]] segment_place in_segments() const {
    if (entry.empty()) return {};
    const auto key = as_key(entry);
    return {{static_cast<std::int64_t>(id_key::read(key)), id_key::read(key.subspan(8))},
            id_key::read(key.subspan(16))};
  }
  [[nodiscard]] copy_place with(const segment_place& at) const {
    copy_place out{kind, member, UINT64_MAX};
    for (const auto one : {static_cast<std::uint64_t>(at.name.base), at.name.generation, at.position})
      big_endian::append(out.entry, one);
    return out;
  }
};

result<copy_place> copy_place_of(std::string_view name) {
  constexpr std::size_t place_size_max = 510;
  if (name.empty()) return copy_place{};
  if (name.size() > 9) {
    copy_place out{static_cast<replica_key>(name[0]), std::string{name.substr(9)},
                   id_key::read(as_key(name.substr(1)))};
    if (out.kind == replica_key::mailbox && out.member.size() == 8) return out;
    if (out.kind == replica_key::mailbox && out.number == UINT64_MAX &&
        out.member.size() == 9 + copy_place::segment_key_size)
      return copy_place{out.kind, out.member.substr(0, 8), out.number, out.member.substr(9)};
    if (const auto end = out.member.find('\0'); end != std::string::npos && out.number == UINT64_MAX) {
      out.entry = out.member.substr(end + 1);
      out.member.resize(end);
    }
    if (out.kind == replica_key::path && out.member.size() + out.entry.size() < place_size_max &&
        check_actor_path(out.member))
      return out;
  }
  return refused("a snapshot chunk has no valid position");
}

result<bool> is_in_group(const store_snapshot& from, mailbox_id mailbox) {
  const auto standing = from.read().standing(mailbox);
  if (!standing) return standing.error();
  return standing->group != group_id{};
}

// Returns the first mailbox from this one on that has messages, segments or records. An outbox needs messages.
result<std::optional<mailbox_id>> first_stored_mailbox(const store_snapshot& from, mailbox_id first) {
  auto out = first_mailbox_in(from.txn.handle(), from.tables.messages, first);
  if (!out) return out;
  for (const auto table : {from.tables.segments, from.tables.replica_notes}) {
    auto found = first_mailbox_in(from.txn.handle(), table, first);
    const auto is_earlier = [&] {
      return found && *found && **found < out->value_or(mailbox_id{UINT64_MAX});
    };
    while (is_earlier() && source_of(**found) == id_source::outbox && **found != receipts_of({}))
      found = first_mailbox_in(from.txn.handle(), table, {(*found)->value + 1});
    if (!found) return found;
    if (is_earlier()) out = found;
  }
  return out;
}

result<void> each_own_mailbox(const store_snapshot& from, std::string_view first,
                              const replica_tables::visitor& visit) {
  for (mailbox_id next{first.empty() ? 0 : id_key::read(as_key(first))};;) {
    const auto found = first_stored_mailbox(from, next);
    if (!found) return found.error();
    if (!*found) return {};
    const auto mailbox = **found;
    const auto is_passed = holds_shared(mailbox) ? result<bool>{true} : is_in_group(from, mailbox);
    if (!is_passed) return is_passed.error();
    const auto goes_on = *is_passed ? result<bool>{true} : visit(as_text(id_key{mailbox.value}), {});
    if (!goes_on) return goes_on.error();
    if (!*goes_on || mailbox.value == UINT64_MAX) return {};
    next = {mailbox.value + 1};
  }
}

// A group has all actors of a kind or none, so one look passes over a replicated kind.
result<void> each_own_actor(const store_snapshot& from, std::string_view first,
                            const replica_tables::visitor& visit) {
  const auto& actors = from.tables.actors;
  for (std::string path{first};;) {
    auto after = path;
    const auto state = path.empty() ? result<std::optional<actor_state>>{std::nullopt}
                                    : actors.state_of(from.txn.handle(), path);
    if (!state) return state.error();
    if (*state) {
      const auto is_passed = is_in_group(from, (*state)->mailbox);
      if (!is_passed) return is_passed.error();
      const auto goes_on = *is_passed ? result<bool>{true} : visit(path, {});
      if (!goes_on) return goes_on.error();
      if (!*goes_on) return {};
      // '0' is the character behind '/'.
      if (*is_passed) after = std::max(path, path.substr(0, path.rfind('/')) + '0');
    }
    auto next = actors.paths(from.txn.handle(), {}, after.empty() ? std::string_view{"\1"} : after, 1);
    if (!next) return next.error();
    if (next->empty()) return {};
    path = std::move(next->front());
  }
}

class slice_reader {
public:
  slice_reader(const store_snapshot& from, std::size_t size_max, std::string_view kept = {})
      : from_{from}, size_max_{size_max}, kept_{kept} {}

  // Segments up to this date are checked and added to the digest, and none is put into the slice.
  void only_check_segments(std::int64_t begun_max) noexcept { checked_until_ = begun_max; }

  // Gives the name of the next slice.
  result<std::string> read(group_id group, std::string_view name) {
    const auto begin = copy_place_of(name);
    if (!begin) return begin.error();
    if (group == group_id{}) {
      auto known = from_.tables.deliveries.read(from_.txn.handle());
      if (!known) return known.error();
      own_deliveries_ = std::move(*known);
    }
    for (const auto kind : {replica_key::mailbox, replica_key::path}) {
      if (kind < begin->kind) continue;
      const auto take = [&](std::string_view member, auto) -> result<bool> {
        at_ = begin->is_in(kind, member) ? *begin : copy_place{kind, std::string{member}};
        if (ends_before(at_.number)) return false;
        if (auto r = kind == replica_key::mailbox ? read_mailbox() : read_actor(); !r) return r.error();
        return !has_ended_;
      };
      const auto first = begin->first_member(kind);
      const auto listed = group != group_id{}            ? from_.read().each_member(group, kind, first, take)
                          : kind == replica_key::mailbox ? each_own_mailbox(from_, first, take)
                                                         : each_own_actor(from_, first, take);
      if (!listed) return listed.error();
      if (has_ended_) return after_kept_.value_or(at_).name();
    }
    return std::string{};
  }

  [[nodiscard]] std::string end() const { return has_ended_ ? at_.name() : std::string{}; }

  [[nodiscard]] std::string data(std::string_view from, std::string_view to, std::int64_t clock_ahead) {
    std::vector<mailbox_write> writes;
    for (auto& [id, batch] : batches_) writes.push_back({id, &batch});
    writes.push_back({{}, nullptr, &with_});
    return encoded_slice({.mailboxes = writes, .clock_ahead = clock_ahead}, from, to);
  }

  // A leader reads these records of the slice's mailboxes, too, and a copy does not need them.
  [[nodiscard]] result<void> check_indices(group_id group) const {
    const auto tables = from_.read();
    for (const auto& [id, batch] : batches_) {
      const auto owner = tables.group_of(id);
      if (!owner) return owner.error();
      if (*owner != group)
        return corrupted("mailbox " + std::to_string(id.value) + " does not name its group");
      const auto listed = tables.each_row(group, replica_key::listed, as_text(id_key{id.value}),
                                          [](auto, auto) { return false; });
      if (!listed) return listed;
      if (batch.appends.empty()) continue;
      const auto is_inside = [last = batch.appends.back().at](std::string_view key, auto) {
        return id_key::read(as_key(key)) <= last.value;
      };
      if (auto r = tables.each_outline_block(id, is_inside, batch.appends.front().at); !r) return r;
    }
    return {};
  }

  // Finds ciphertext that was altered together with its checksum.
  [[nodiscard]] result<void> check_tags() const {
    if (!from_.keys.has_keys()) return {};
    for (const auto& [id, batch] : batches_) {
      for (const auto& one : batch.appends) {
        if (auto r = decrypt_if_possible(one.message, from_.keys); !r)
          return error_of_message(r.error(), id, one.at);
      }
      if (auto r = check_annotations(batch.counts, from_.keys); !r) return r;
    }
    result<void> out;
    const auto check_copy = [&](auto copy) {
      if (auto r = decrypt_record(from_.keys, copy); !r && !is_unknown_key(r.error())) out = std::move(r);
    };
    for (const auto& one : with_.states) check_copy(one.now);
    for (const auto& one : with_.events) check_copy(one);
    for (const auto& one : with_.entries) check_copy(one.entry);
    for (const auto& one : with_.timers) check_copy(one.timer);
    return out;
  }

  void add_to(group_digest& digest) {
    if (size_ == 0) return;
    for (auto& [id, batch] : batches_) {
      digest.messages += batch.appends.size();
      for (auto& one : batch.appends) one.expires_at = one.expires_at != 0 ? 1 : 0;
    }
    for (auto& one : with_.timers) one.timer.due = 0;
    for (auto& one : with_.binned) one.since = 0;
    digest.hash = seed_of(digest.hash) ^ seed_of_key(as_key(data({}, {}, 0) + checked_segments_));
  }

private:
  static constexpr std::size_t item_size = 128;

  bool ends_before(std::uint64_t number) {
    // No slice ends where it begins.
    if (size_ == 0 || size_ < size_max_) return false;
    at_.number = number;
    return has_ended_ = true;
  }

  // The slice ends at `end`, and the next one begins at `next`.
  void skip_kept(copy_place end, copy_place next) {
    at_ = std::move(end);
    after_kept_ = std::move(next);
    has_ended_ = true;
  }

  result<void> read_mailbox() {
    const mailbox_id id{id_key::read(as_key(at_.member))};
    if (!at_.entry.empty()) return read_segments(id);
    const auto common = kept_.common_messages(from_, id, {at_.number});
    if (!common) return common.error();
    if (auto r = read_messages(id, *common ? sequence{(*common)->first.value - 1} : sequence_end);
        !r || has_ended_)
      return r;
    if (!*common) return read_segments(id);
    skip_kept({at_.kind, at_.member, (*common)->first.value},
              {at_.kind, at_.member, (*common)->last.value + 1});
    return {};
  }

  result<void> read_segments(mailbox_id id) {
    for (auto next = at_.in_segments();;) {
      const auto found = from_.segments().list(id, next.name, 1);
      if (!found) return found.error();
      if (found->empty()) return {};
      const auto& segment = found->front();
      if (segment.name != next.name) next = {segment.name};
      if (next.position >= segment.size || segment.first_arrival > checked_until_.value_or(INT64_MAX)) {
        next = {name_after(segment.name)};
        continue;
      }
      const auto common =
          next.position == 0 ? kept_.common_segments(from_, id, segment) : std::optional<segment_place>{};
      if (!common) return common.error();
      if (*common || ends_before(UINT64_MAX)) {
        skip_kept(at_.with(next), at_.with(common->value_or(next)));
        return {};
      }
      const auto end = checked_until_ ? check_batches(id, segment, next.position)
                                      : read_batches(id, segment, next.position);
      if (!end) return end.error();
      expects(*end > next.position, "a read of a segment makes progress");
      size_ += item_size + *end - std::exchange(next.position, *end);
    }
  }

  [[nodiscard]] std::size_t size_left() const noexcept { return size_ < size_max_ ? size_max_ - size_ : 1; }

  // Both return the position after the last batch.
  result<std::uint64_t> read_batches(mailbox_id id, const segment_state& segment, std::uint64_t position) {
    auto appends = from_.segments().read_appends(id, segment, position, size_left());
    if (!appends) return appends.error();
    for (const auto& one : *appends) position += kafka::stored_size(one.batch);
    with_.logs.push_back({id, std::move(*appends)});
    return position;
  }

  result<std::uint64_t> check_batches(mailbox_id id, const segment_state& segment, std::uint64_t position) {
    auto progress = position == 0 ? segment_state{} : from_.segments().state_at(id, segment, position);
    if (!progress) return progress.error();
    if (progress->size != position) return overloaded("a segment was replaced while it was being checked");
    if (auto r = from_.segments().check(id, segment, *progress, size_left()); !r) return r.error();
    checked_segments_ += at_.with({segment.name, progress->size}).name();
    big_endian::append(checked_segments_, progress->checksum);
    return progress->size;
  }

  result<void> read_messages(mailbox_id id, sequence last) {
    const mailbox_extract none{id};
    const replica_view view{from_, none};
    const sequence first{at_.number};
    auto& batch = batches_.emplace_back(none.id, journal_batch{}).second;
    auto read = view.each_message({first, last}, [&](sequence at, message_record& one) {
      if (ends_before(at.value)) return false;
      size_ += item_size + one.message->bytes().size();
      if (!one.transient || !own_deliveries_)
        batch.appends.push_back({at, std::move(one.message), false, one.expires_at});
      return true;
    });
    if (!read) return read;
    auto counts = view.counts({first, batch.appends.empty() ? first : batch.appends.back().at});
    if (!counts) return counts.error();
    if (own_deliveries_) {
      for (const auto& one : (*own_deliveries_)[none.id].returned) counts->emplace(one.at, one);
    }
    for (const auto& one : batch.appends) {
      if (const auto found = counts->find(one.at); found != counts->end())
        batch.counts.push_back(found->second);
    }
    return first == sequence{} ? read_notes(none.id, view) : result<void>{};
  }

  result<void> read_notes(mailbox_id id, const replica_view& view) {
    const auto used = view.used();
    if (!used) return used.error();
    with_.uses.push_back({{}, id, *used});
    size_ += item_size;
    const auto records = view.records();
    if (!records) return records.error();
    for (const auto& [key, value] : *records) {
      size_ += item_size + value.size();
      with_.records.push_back({id, key, value});
    }
    auto parts = view.bin_parts();
    if (!parts) return parts.error();
    for (auto& part : *parts) {
      size_ += item_size + part.sequences.ranges().size() * sizeof(sequence_range);
      with_.binned.push_back(std::move(part));
    }
    return {};
  }

  result<void> read_actor() {
    if (auto r = at_.number == 0 ? read_state() : result<void>{}; !r) return r;
    if (auto r = at_.entry.empty() ? read_events() : result<void>{}; !r || has_ended_) return r;
    return read_entries();
  }

  result<void> read_entries() {
    for (auto next = at_.entry;;) {
      auto found = from_.tables.actors.entries().read(from_.txn.handle(), {at_.member, {}, next, 1});
      if (!found) return found.error();
      if (found->empty()) return {};
      auto& entry = found->front();
      if (ends_before(UINT64_MAX)) {
        at_.entry = std::move(entry.key);
        return {};
      }
      size_ += item_size + at_.member.size() + entry.key.size() + entry.value.size();
      next = entry.key + '\0';
      with_.entries.push_back({at_.member, std::move(entry)});
    }
  }

  result<void> read_events() {
    for (auto next = at_.number;;) {
      // One is read at a time, since each may be large.
      auto events = from_.tables.actors.history(from_.txn.handle(), at_.member, next, 1);
      if (!events) return events.error();
      if (events->empty()) return {};
      const auto number = events->front().number;
      if (number != 0 && ends_before(number)) return {};
      size_ += item_size + at_.member.size() + events->front().bytes.size();
      with_.events.push_back(std::move(events->front()));
      if (number == UINT64_MAX) return {};
      next = number + 1;
    }
  }

  result<void> read_state() {
    auto state = from_.tables.actors.state_of(from_.txn.handle(), at_.member);
    if (!state) return state.error();
    if (*state) {
      size_ += item_size + at_.member.size() + (*state)->state.size();
      with_.states.push_back({std::move(**state)});
    }
    auto timers = from_.tables.actors.timers_of(from_.txn.handle(), at_.member, SIZE_MAX);
    if (!timers) return timers.error();
    for (auto& one : *timers) {
      size_ += item_size + at_.member.size() + (one.message ? one.message->bytes().size() : 0);
      with_.timers.push_back({std::move(one)});
    }
    return {};
  }

  const store_snapshot& from_;
  const std::size_t size_max_;
  std::optional<past_deliveries_table::content> own_deliveries_;  // nothing: it reads a group
  const kept_content kept_;
  std::optional<std::int64_t> checked_until_;
  std::string checked_segments_;
  copy_place at_;
  std::optional<copy_place> after_kept_;
  bool has_ended_ = false;
  std::size_t size_ = 0;
  std::deque<std::pair<mailbox_id, journal_batch>> batches_;
  atomic_writes with_;
};

// Drops the segments that begin at `from` or later, and before `to`.
result<void> erase_segment_range(replica_transaction& txn, mailbox_id id, segment_place from,
                                 std::optional<segment_place> to) {
  const bool is_whole = from == segment_place{} && !to;
  for (auto next = from.position == 0 ? from.name : name_after(from.name);;) {
    const auto found = txn.segments().list(id, next, 1);
    if (found && found->empty()) return {};
    // This also works if their records are damaged.
    if (is_whole) return txn.drop_segments(id);
    if (!found) return refused(found.error().text);
    next = found->front().name;
    if (to && *to <= segment_place{next}) return {};
    if (auto r = txn.drop_segment(id, next); !r) return r;
  }
}

// `from` and `to` are null where the range goes beyond the member.
result<void> erase_member_range(replica_transaction& txn, group_id group, const copy_place& member,
                                const copy_place* from, const copy_place* to) {
  const auto& begin = from != nullptr ? *from : member;
  const auto last = to != nullptr ? to->number - 1 : UINT64_MAX;
  if (member.kind == replica_key::path) {
    // Entries beyond the slice are erased, too. Later slices bring them back.
    return begin.entry.empty() ? txn.erase_actor(group, member.member, begin.number, last)
                               : txn.erase_entries(member.member, begin.entry);
  }
  const mailbox_id id{id_key::read(as_key(member.member))};
  if (begin.entry.empty() && begin.number <= last) {
    if (auto r = txn.erase_mailbox(group, id, {{begin.number}, {last}}); !r) return r;
  }
  if (to != nullptr && to->entry.empty()) return {};
  return erase_segment_range(txn, id, begin.in_segments(),
                             to != nullptr ? std::optional{to->in_segments()} : std::nullopt);
}

}  // namespace

result<group_slice> read_group_slice(const store_snapshot& from, group_id group, std::string_view name,
                                     std::size_t size_max, std::int64_t clock_ahead, std::string_view kept) {
  slice_reader reader{from, size_max, kept};
  const auto next = reader.read(group, name);
  if (!next) return next.error();
  return group_slice{reader.data(name, reader.end(), clock_ahead), *next};
}

result<void> erase_group_range(replica_transaction& txn, group_id group, std::string_view from,
                               std::string_view to) {
  const auto begin = copy_place_of(from), end = copy_place_of(to);
  if (!begin) return begin.error();
  if (!end) return end.error();
  for (const auto kind : {replica_key::mailbox, replica_key::path}) {
    if (kind < begin->kind) continue;
    std::vector<std::string> members;
    auto listed =
        txn.read().each_member(group, kind, begin->first_member(kind), [&](std::string_view member, auto) {
          const bool is_inside =
              to.empty() || std::tuple{kind, member, std::uint64_t{0}} <
                                std::tuple{end->kind, std::string_view{end->member}, end->number};
          if (is_inside) members.emplace_back(member);
          return is_inside;
        });
    if (!listed) return listed;
    for (const auto& member : members) {
      auto erased =
          erase_member_range(txn, group, {kind, member}, begin->is_in(kind, member) ? &*begin : nullptr,
                             end->is_in(kind, member) ? &*end : nullptr);
      if (!erased) return erased;
    }
  }
  return {};
}

result<std::string> check_group_slice(const store_snapshot& from, group_id group, std::string_view name,
                                      group_digest& digest, std::int64_t begun_max) {
  slice_reader reader{from, std::size_t{1} << 20};
  reader.only_check_segments(begun_max);
  auto next = reader.read(group, name);
  if (!next) return next;
  if (auto r = reader.check_indices(group); !r) return r.error();
  if (auto r = reader.check_tags(); !r) return r.error();
  reader.add_to(digest);
  return next;
}

result<group_digest> digest_of_group(const store_snapshot& from, group_id group) {
  group_digest out;
  std::string name;
  do {
    auto next = check_group_slice(from, group, name, out);
    if (!next) return next.error();
    name = std::move(*next);
  } while (!name.empty());
  return out;
}

}  // namespace posthorn
