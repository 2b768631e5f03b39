#include "persist/replicas/replica_transaction.hpp"

#include "mailbox/message/encrypted_envelope.hpp"
#include "persist/lmdb/record.hpp"
#include "persist/segments/topic_mailboxes.hpp"
#include "persist/tables/message_record.hpp"
#include "persist/tables/stream_spans.hpp"

#include <algorithm>
#include <array>

namespace posthorn {

result<void> replica_transaction::write(const group_extract& content) {
  const replaced_records replaced{content.turns};
  path_set members;
  members.reserve(content.turns.size());
  for (const auto& turn : content.turns) {
    if (auto r = write_members(content.group, *turn, members); !r) return r;
    if (auto r = tables_.actors.overwrite(txn_, *turn, replaced); !r) return r;
  }
  for (const auto& one : content.mailboxes) {
    if (auto r = write_mailbox(content.group, one); !r) return r;
  }
  return {};
}

result<void> replica_transaction::write_index(group_id group, std::uint64_t index) {
  return put_group_index(txn_, tables_, group, index);
}

result<void> replica_transaction::write_members(group_id group, const atomic_writes& turn, path_set& added) {
  const auto key = [group](std::string_view path) { return key_under(group.value, replica_key::path, path); };
  for (const auto& one : turn.states) {
    if (auto r = claim_mailbox(one.now.mailbox); !r) return r;
    if (!one.forget) continue;
    if (auto r = claim_actor(group, one.now.path); !r) return r;
    if (auto r = txn_.erase(tables_.group_members, as_key(key(one.now.path))); !r) return r;
    added.erase(one.now.path);
  }
  std::vector<std::string_view> paths;
  const auto add = [&](std::string_view path) {
    if (added.insert(path).second) paths.push_back(path);
  };
  for (const auto& one : turn.states) {
    if (!one.forget) add(one.now.path);
  }
  for (const auto& one : turn.timers) {
    if (!one.cancel) add(one.timer.path);
  }
  for (const auto& one : turn.events) add(one.path);
  for (const auto& one : turn.entries) {
    if (one.what == entry_write::action::put) add(one.path);
  }
  for (const auto path : paths) {
    if (auto r = claim_actor(group, path); !r) return r;
    if (auto r = add_member(key(path)); !r) return r;
  }
  return {};
}

result<void> replica_transaction::write_mailbox(group_id group, const mailbox_extract& one) {
  if (auto r = claim_mailbox(one.id); !r) return r;
  if (one.delta.dropped_by != 0) {
    if (auto r = erase_mailbox(group, one.id); !r) return r;
    if (auto r = drop_segments(one.id); !r) return r;
  }
  if (!one.delta.exists) {
    const auto path = tables_.actors.path_of(txn_.handle(), one.id);
    if (!path) return path.error();
    return *path ? erase_actor(group, **path) : result<void>{};
  }
  for (const auto& range : one.delta.erased.ranges()) {
    if (auto r = erase_range(one.id, range); !r) return r;
  }
  if (auto r = write_messages(one); !r) return r;
  if (auto r = write_notes(one.id, one.delta); !r) return r;
  for (const auto& log : one.delta.logs) {
    if (auto r = segments_.apply(txn_, *log); !r) return r;
  }
  return write_standing(group, one.id, one.delta.used);
}

result<void> replica_transaction::write_drops(const group_extract& content) {
  for (const auto& one : content.mailboxes) {
    if (auto r = one.delta.dropped_by != 0 ? drop_segments(one.id) : result<void>{}; !r) return r;
    for (const auto& log : one.delta.logs) {
      if (auto r = segments_.apply(txn_, {one.id, {}, log->dropped}); !r) return r;
    }
  }
  return {};
}

result<void> replica_transaction::copy_partition(mailbox_id from, group_id group, mailbox_id to) {
  if (auto r = erase_topic_state(txn_, tables_, segments_, to); !r) return r;
  if (auto r = copy_topic_state(txn_, tables_, segments_, from, to); !r) return r;
  return write_standing(group, to, {});
}

result<void> replica_transaction::write_messages(const mailbox_extract& one) {
  auto c = cursor::open(txn_.handle(), tables_.messages);
  if (!c) return c.error();
  for (auto begin = one.messages.begin(); begin != one.messages.end();) {
    const auto last = outline_block_of(begin->at).last;
    const auto end =
        std::find_if(begin, one.messages.end(), [last](const auto& each) { return last < each.at; });
    if (auto r = write_block(*c, one.id, {begin, end}); !r) return r;
    begin = end;
  }
  span_writer spans{txn_, tables_, erasures_};
  for (const auto& each : one.messages) {
    if (auto r = spans.add(one.id, each.at, clear_size_of(each.bytes), each.expires_at); !r) return r;
  }
  return spans.flush();
}

result<void> replica_transaction::write_block(cursor& messages, mailbox_id mailbox,
                                              std::span<const unwritten_message> block) {
  auto outlines = read().outlines(mailbox, block.front().at);
  // A damaged record stays as it is, for readers to find. The replica has to go on until it is refilled.
  const bool is_damaged = !outlines;
  if (is_damaged) outlines = std::vector<message_outline>{};
  const auto lacks_some = outlines->empty() && !is_damaged
                              ? has_messages(messages, mailbox, outline_block_of(block.front().at))
                              : result<bool>{is_damaged};
  if (!lacks_some) return lacks_some.error();
  for (const auto& each : block) {
    auto message = envelope::read_stored(each.bytes);
    if (!message) return message.error();
    auto place = std::partition_point(outlines->begin(), outlines->end(),
                                      [&](const auto& one) { return one.at < each.at; });
    if (place == outlines->end() || place->at != each.at) place = outlines->emplace(place);
    *place = outline_of(each.at, **message, each.expires_at);
    if (auto r = erasures_.free_place(txn_, messages, mailbox, each.at); !r) return r;
    if (auto r = put_message(messages, mailbox, each.at, {false, each.expires_at, std::move(*message)}); !r)
      return r;
  }
  return *lacks_some ? result<void>{} : put_outlines(mailbox, *outlines);
}

result<bool> replica_transaction::has_messages(cursor& messages, mailbox_id mailbox,
                                               sequence_range where) const {
  for (auto at = where.first;; ++at.value) {
    const auto item = messages.seek(message_key{mailbox, at});
    if (!item) return item.error();
    if (!*item || message_key::mailbox_of((*item)->key) != mailbox) return false;
    at = message_key::sequence_of((*item)->key);
    if (where.last < at) return false;
    if (!erasures_.covers(mailbox, at)) return true;
  }
}

result<void> replica_transaction::put_outlines(mailbox_id mailbox, std::span<const message_outline> block) {
  if (block.empty()) return {};
  const auto key =
      key_under(mailbox.value, replica_key::outlines, outline_block_of(block.front().at).first.value);
  return put_replica_record(txn_, tables_.replica_notes, key, encode_outlines(block));
}

// The blocks at both ends keep what lies outside of the range.
result<void> replica_transaction::erase_outlines(mailbox_id mailbox, sequence_range range) {
  const auto first = outline_block_of(range.first).first, last = outline_block_of(range.last).first;
  std::vector<std::vector<message_outline>> ends;
  for (const auto at : {first, last}) {
    auto kept = read().outlines(mailbox, at);
    // A damaged block is erased whole. Its messages are then read like those that never had outlines.
    if (!kept) kept = std::vector<message_outline>{};
    std::erase_if(*kept, [&](const auto& one) { return range.first <= one.at && one.at <= range.last; });
    ends.push_back(std::move(*kept));
    if (first == last) break;
  }
  const auto key = [mailbox](sequence at) {
    return key_under(mailbox.value, replica_key::outlines, at.value);
  };
  if (auto r = erase_notes(key(first), key(last)); !r) return r;
  for (const auto& block : ends) {
    if (auto r = put_outlines(mailbox, block); !r) return r;
  }
  return {};
}

result<void> replica_transaction::write_notes(mailbox_id mailbox, const mailbox_delta& delta) {
  const auto note = [&](const std::string& key, std::string_view content) {
    return content.empty() ? txn_.erase(tables_.replica_notes, as_key(key))
                           : put_replica_record(txn_, tables_.replica_notes, key, content);
  };
  for (const auto& [at, count] : delta.counts) {
    std::string content;
    if (!count.is_nothing()) {
      big_endian::append(content, count.attempts);
      big_endian::append(content, count.returns);
      content += count.out ? '\1' : '\0';
    }
    if (!count.change.empty()) {
      big_endian::append(content, static_cast<std::uint64_t>(count.change.due));
      content += count.change.annotations;
    }
    if (auto r = note(key_under(mailbox.value, replica_key::count, at.value), content); !r) return r;
  }
  for (const auto& [key, value] : delta.records) {
    if (auto r = note(key_under(mailbox.value, replica_key::record, key), value); !r) return r;
  }
  for (const auto& step : delta.bin) {
    const auto* part = std::get_if<trash_entry>(&step);
    auto written = part != nullptr ? tables_.bin.write(txn_, *part)
                                   : tables_.bin.erase(txn_, mailbox, std::get<trash_id>(step));
    if (!written) return written;
  }
  return {};
}

result<void> replica_transaction::write_standing(group_id group, mailbox_id mailbox, sequence used) {
  const auto before = read().standing(mailbox);
  if (!before) return before.error();
  if (before->group != group || before->used < used) {
    std::string content;
    big_endian::append(content, group.value);
    big_endian::append(content, std::max(before->used, used).value);
    if (auto r = put_replica_record(txn_, tables_.replicas, as_text(id_key{mailbox.value}), content); !r)
      return r;
  }
  if (before->group != group) {
    if (auto r = add_member(key_under(group.value, replica_key::mailbox, mailbox.value)); !r) return r;
  }
  const auto listed = key_under(group.value, replica_key::listed, mailbox.value);
  const auto path = tables_.actors.path_of(txn_.handle(), mailbox);
  if (!path) return path.error();
  if (!*path) return add_member(listed);
  const auto last = read().last_message(mailbox);
  if (!last) return last.error();
  return *last != sequence{} ? add_member(listed) : txn_.erase(tables_.group_members, as_key(listed));
}

result<void> replica_transaction::add_member(const std::string& key) {
  std::array<std::byte, record::header_size> row{};
  seal_record(row, 0, seed_of_key(as_key(key)));
  return txn_.put_if_absent(tables_.group_members, as_key(key), row);
}

result<void> replica_transaction::erase_mailbox(group_id group, mailbox_id mailbox, sequence_range range) {
  if (auto r = claim_mailbox(mailbox); !r) return r;
  return erase_mailbox_rows(group, mailbox, range);
}

result<void> replica_transaction::erase_mailbox_rows(group_id label, mailbox_id mailbox,
                                                     sequence_range range) {
  // This also erases the notes of a damaged mailbox whose messages are missing.
  if (range.first == sequence{} && range.last >= sequence_end) {
    const std::string all{as_text(id_key{mailbox.value})};
    if (auto r = erase_notes(all, all); !r) return r;
  }
  if (auto r = erase_range(mailbox, range); !r || range.first != sequence{}) return r;
  const auto records = key_under(mailbox.value, replica_key::record);
  if (auto r = erase_notes(records, records); !r) return r;
  if (auto r = tables_.bin.erase(txn_, mailbox); !r) return r;
  for (const auto kind : {replica_key::listed, replica_key::mailbox}) {
    if (auto r = txn_.erase(tables_.group_members, as_key(key_under(label.value, kind, mailbox.value))); !r)
      return r;
  }
  return txn_.erase(tables_.replicas, id_key{mailbox.value});
}

result<void> replica_transaction::erase_actor(group_id group, std::string_view path, std::uint64_t first,
                                              std::uint64_t last) {
  if (auto r = claim_actor(group, path); !r) return r;
  if (auto r = tables_.actors.erase(txn_, path, first, last); !r || first != 0) return r;
  return txn_.erase(tables_.group_members, as_key(key_under(group.value, replica_key::path, path)));
}

result<void> replica_transaction::erase_entries(std::string_view path, std::string_view from) {
  return tables_.actors.entries().erase(txn_, {path, {}, from});
}

result<void> replica_transaction::erase_range(mailbox_id mailbox, sequence_range range) {
  const auto count_key = [mailbox](sequence at) {
    return key_under(mailbox.value, replica_key::count, at.value);
  };
  if (auto r = erase_notes(count_key(range.first), count_key(range.last)); !r) return r;
  if (auto r = erase_stream_spans(txn_, tables_.stream_spans, mailbox, range); !r) return r;
  auto c = cursor::open(txn_.handle(), tables_.messages);
  if (!c) return c.error();
  const auto erased = erase_messages(*c, mailbox, range, erased_max_);
  if (!erased) return erased.error();
  erased_max_ -= erased->count;
  if (erased->count == 0 && !erased->rest) return {};
  if (auto r = erase_outlines(mailbox, range); !r || !erased->rest) return r;
  // The pending erasure ends with the last message, since a node alone takes its end for a sequence that was used.
  const auto last = read().last_message(mailbox, range.last);
  if (!last) return last.error();
  return erasures_.add(txn_, mailbox, {*erased->rest, *last});
}

// Keys that begin with `last` are erased, too.
result<void> replica_transaction::erase_notes(const std::string& first, std::string_view last) {
  auto c = cursor::open(txn_.handle(), tables_.replica_notes);
  if (!c) return c.error();
  auto item = c->seek(as_key(first));
  for (; item && *item && as_text((*item)->key).substr(0, last.size()) <= last; item = c->next()) {
    if (auto r = c->erase(); !r) return r;
  }
  if (!item) return item.error();
  return {};
}

}  // namespace posthorn
