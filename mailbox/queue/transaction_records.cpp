#include "mailbox/queue/transaction_records.hpp"

#include "mailbox/message/field_table.hpp"
#include "mailbox/queue/encrypted_annotations.hpp"
#include "mailbox/queue/sequence_set.hpp"

#include <memory>
#include <span>
#include <type_traits>
#include <utility>

namespace posthorn {

namespace {

// docs/internals/store.md specifies the format. Each function lists the fields once, for the writer and the
// reader.
void stored_fields(auto& io, transaction_id& id) { io(id.node.value, id.slot, id.incarnation, id.number); }
void stored_fields(auto& io, journal_key& key) { io(key.group.value, key.node.value); }
void stored_fields(auto& io, slot_record& one) {
  io(one.id, one.is);
  io.require(one.is <= transaction_outcome::aborted);
}
void stored_fields(auto& io, decision_record& one) { io(one.id, one.vhost, one.since, one.participants); }
void stored_fields(auto& io, part_record& one) {
  io(one.id, one.vhost, one.since, one.coordinator, one.is_committed, one.queues);
}
void stored_fields(auto& io, queue_answers& one) { io(one.queue.value, one.name, one.answers); }
void stored_fields(auto& io, sequence_range& range) {
  io(range.first.value, range.last.value);
  io.require(range.first <= range.last && range.last < sequence_end);
}
void stored_fields(auto& io, held_answer& one) {
  auto change = one.change ? *one.change : modification{};
  io(one.holder.value, one.how, one.which, change.due, change.annotations);
  io.require(one.how <= outcome::unsent && !comes_back(one.how));
  if (!one.change && !change.empty()) one.change = std::make_shared<const modification>(std::move(change));
}

struct transaction_record_writer {
  void operator()(auto&... fields) { (put(fields), ...); }
  static void require(bool is_valid) { expects(is_valid, "the record of a transaction can be read back"); }

  template <class Field>
  void put(Field& field) {
    if constexpr (std::is_class_v<Field>) {
      stored_fields(*this, field);
    } else {
      for (auto left = sizeof field; left-- > 0;)
        bytes.push_back(static_cast<char>(static_cast<std::uint64_t>(field) >> (8 * left)));
    }
  }
  template <class Item>
  void put(std::vector<Item>& list) {
    big_endian::append(bytes, static_cast<std::uint32_t>(list.size()));
    for (auto& item : list) put(item);
  }
  void put(std::string& text) {
    big_endian::append(bytes, static_cast<std::uint32_t>(text.size()));
    bytes += text;
  }

  std::string bytes{};
};

struct transaction_record_reader {
  void operator()(auto&... fields) { (get(fields), ...); }
  void require(bool is_valid) noexcept { is_good = is_good && is_valid; }

  template <class Field>
  void get(Field& field) {
    if constexpr (std::is_class_v<Field>) {
      stored_fields(*this, field);
    } else {
      field = static_cast<Field>(number(sizeof field));
    }
  }
  template <class Item>
  void get(std::vector<Item>& list) {
    for (auto left = number(sizeof(std::uint32_t)); left != 0 && is_good; --left) get(list.emplace_back());
  }
  void get(std::string& text) { text = take(number(sizeof(std::uint32_t))); }

  std::uint64_t number(std::size_t size) {
    std::uint64_t out = 0;
    for (const char one : take(size)) out = out << 8U | static_cast<unsigned char>(one);
    return out;
  }
  std::string_view take(std::size_t size) {
    require(size <= rest.size());
    const auto out = rest.substr(0, size);
    rest.remove_prefix(out.size());
    return out;
  }

  std::string_view rest;
  bool is_good = true;
};

constexpr std::string_view slot_record_prefix = "tx/s", decision_record_prefix = "tx/d",
                           part_record_prefix = "tx/p";

template <class Convert>
result<void> convert_part_annotations(part_record& part, Convert convert) {
  for (auto& queue : part.queues) {
    for (auto& answer : queue.answers) {
      if (!answer.change || answer.which.empty()) continue;
      past_deliveries::returned_message one{answer.which.front().first};
      one.change = *answer.change;
      if (auto r = convert(std::span{&one, 1}); !r) return r;
      answer.change = std::make_shared<const modification>(std::move(one.change));
    }
  }
  return {};
}

}  // namespace

std::string key_of(const transaction_record& record) {
  auto id = std::visit([](const auto& one) { return one.id; }, record);
  transaction_record_writer out;
  if (std::holds_alternative<slot_record>(record)) {
    out.bytes = slot_record_prefix;
    out(id.node.value, id.slot);
  } else {
    out.bytes = std::holds_alternative<part_record>(record) ? part_record_prefix : decision_record_prefix;
    out(id);
  }
  return std::move(out.bytes);
}

std::string value_of(transaction_record record) {
  transaction_record_writer out;
  std::visit(out, record);
  return std::move(out.bytes);
}

result<transaction_record> read_transaction_record(std::string_view key, std::string_view value) {
  transaction_record record = slot_record{};
  if (key.starts_with(decision_record_prefix)) record = decision_record{};
  if (key.starts_with(part_record_prefix)) record = part_record{};
  transaction_record_reader in{value};
  std::visit(in, record);
  if (!in.is_good || !in.rest.empty() || key_of(record) != key)
    return corrupted("the record of a transaction is malformed");
  return record;
}

void encrypt_annotations(part_record& part, encryptor& cipher) {
  (void)convert_part_annotations(part, [&cipher](auto messages) {
    encrypt_annotations(messages, cipher);
    return result<void>{};
  });
}

result<void> decrypt_annotations(part_record& part, const key_ring& keys) {
  return convert_part_annotations(part,
                                  [&keys](auto messages) { return decrypt_annotations(messages, keys); });
}

}  // namespace posthorn
