#include "persist/replicas/record_salvage.hpp"

#include "mailbox/kafka/record_message.hpp"
#include "mailbox/kafka/topic_encryption.hpp"
#include "mailbox/message/encrypted_envelope.hpp"
#include "persist/replicas/decoded_change.hpp"
#include "persist/segments/segment_reader.hpp"

#include <algorithm>
#include <optional>
#include <utility>

namespace posthorn {

namespace {

constexpr sequence sequence_of_first_offset{std::uint64_t{1} << 62U};
constexpr std::uint64_t salvaged_size_max = std::uint64_t{1} << 20U;

}  // namespace

result<sequence_set> stored_offsets_as_sequences(const store& from, mailbox_id partition) {
  const auto segments = list_segments(from, partition);
  if (!segments) return segments.error();
  std::int64_t end = 0;
  for (const auto& one : *segments) end = std::max(end, one.next_offset);
  if (end == 0) return sequence_set{};
  return sequence_set{
      {sequence_of_first_offset, {sequence_of_first_offset.value + static_cast<std::uint64_t>(end) - 1}}};
}

result<record_salvage> record_salvage::open(const store& from, source partition,
                                            std::span<const std::shared_ptr<const std::string>> tail,
                                            const sequence_set& taken) {
  const auto segments = list_segments(from, partition.id);
  if (!segments) return segments.error();
  record_salvage out;
  out.partition_ = std::move(partition);
  out.offset_ = static_cast<std::int64_t>(taken.first_outside(sequence_of_first_offset).value -
                                          sequence_of_first_offset.value);
  out.segments_.assign(segments->begin(), segments->end());
  for (const auto& bytes : tail) {
    const auto change = decode_change(bytes, 0);
    if (!change) return change.error();
    for (const auto& batch : change->batches) {
      for (const auto& log : batch.logs) {
        if (log.partition != out.partition_.id) continue;
        for (auto& one : log.to_write().appends) out.tail_.push_back(std::move(one.batch));
      }
    }
  }
  return out;
}

result<std::vector<kafka::log_batch>> record_salvage::next_batches(const store& from) {
  std::erase_if(segments_, [this](const auto& one) { return one.next_offset <= offset_; });
  if (!segments_.empty()) {
    auto read =
        read_segment(from, partition_.id,
                     {.segment = segments_.front().name, .offset = offset_, .size_max = salvaged_size_max});
    if (read ? !read->empty() : read.error().code == errc::overloaded) return read;
    segments_.pop_front();
    return std::vector<kafka::log_batch>{};
  }
  std::vector<kafka::log_batch> out;
  for (std::uint64_t size = 0; !tail_.empty() && size < salvaged_size_max; tail_.pop_front()) {
    size += kafka::stored_size(tail_.front());
    // The key is gone with a deleted virtual host.
    if (auto clear = kafka::decrypt_record_batch(tail_.front().bytes->body(), from.keys()))
      out.emplace_back(tail_.front()).bytes = std::move(*clear);
  }
  return out;
}

result<std::vector<envelope_ptr>> record_salvage::next(const store& from) {
  const auto batches = next_batches(from);
  if (!batches) return batches.error();
  const std::optional marks{kafka::feed_marks{partition_.name}};
  std::optional<encryptor> cipher;
  if (partition_.key) cipher.emplace(partition_.key);
  std::vector<envelope_ptr> out;
  for (const auto& batch : *batches) {
    const auto first = std::exchange(offset_, std::max(offset_, batch.next_offset));
    auto records = kafka::record_reader::open(batch.bytes);
    if (!records || records->header().is_control()) continue;
    while (const auto record = records->next()) {
      if (batch.offset + record->offset_delta < first) continue;
      auto message =
          kafka::message_of_record(kafka::topic_of_partition(partition_.name), batch, *record, marks);
      out.push_back(cipher ? encrypt_envelope(*message, *cipher) : std::move(message));
    }
  }
  return out;
}

}  // namespace posthorn
