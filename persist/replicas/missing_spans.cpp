#include "persist/replicas/missing_spans.hpp"

namespace posthorn {

namespace {

result<void> add_missing_spans(const store_snapshot& from, mailbox_id stream, missing_spans& into) {
  std::vector<sequence_range> gaps;
  sequence next{1};
  auto read =
      each_stream_span(from.txn.handle(), from.tables.stream_spans, stream, {}, [&](const stream_span& span) {
        if (next < span.first) gaps.push_back({next, {span.first.value - 1}});
        next = {span.last.value + 1};
        into.streams_size += span.size;
        return true;
      });
  if (!read) return read;
  gaps.push_back({next, sequence_end});
  for (const auto& gap : gaps) {
    const auto take = [&](std::string_view key, std::span<const std::byte> content) {
      for (const auto& one : decode_outlines({id_key::read(as_key(key))}, content)) {
        if (gap.last < one.at) return false;
        if (one.at < gap.first) continue;
        add_to_spans(into.by_stream[stream], one.at, one.envelope_size, one.expires_at);
        into.streams_size += one.envelope_size;
      }
      return true;
    };
    if (auto r = from.read().each_outline_block(stream, take, gap.first); !r) return r;
  }
  return {};
}

}  // namespace

result<missing_spans> find_missing_spans(const store_snapshot& from) {
  missing_spans out;
  auto queues = cursor::open(from.txn.handle(), from.tables.queues);
  if (!queues) return queues.error();
  auto item = queues->first();
  for (; item && *item; item = queues->next()) {
    if ((*item)->key.size() != sizeof(mailbox_id))
      return corrupted("a key in table queues has an invalid size");
    const mailbox_id id{id_key::read((*item)->key)};
    if (!is_stored_stream(from.txn.handle(), from.tables, id)) continue;
    if (auto r = add_missing_spans(from, id, out); !r) return r.error();
  }
  if (!item) return item.error();
  return out;
}

}  // namespace posthorn
