#include "broker/queues/reservations/link_parcels.hpp"

#include "mailbox/message/link_parcel.hpp"
#include "mailbox/message/outbox_ids.hpp"
#include "persist/tables/receipt_table.hpp"

namespace posthorn {

// The upper half stands for the stream's name, and the lower one for its mailbox. Destinations store it.
std::uint64_t mailbox_parcel_id(const queue_port& stream) {
  const auto name = (lasting_hash(stream.origin->name) | 1U) << 32U;
  return (name | (lasting_hash(std::to_string(stream.id.value)) & UINT32_MAX)) % parcel_id_min;
}

std::optional<refusal> apply_link_request(const queue_port& queue, const field_table& arguments,
                                          consume& wanted) {
  const auto* const argument = arguments.find(link_argument);
  if (argument == nullptr) return std::nullopt;
  const auto request = link_request_of(*argument);
  if (!request || !wanted.consumer.acknowledges || wanted.limit) {
    return refusal{refusal::kind::precondition_failed,
                   "invalid arg " + quoted_name(link_argument) + " for " + queue.described +
                       ": it is for Posthorn's shovels and federation links"};
  }
  wanted.link = std::make_shared<const link_request>(*request);
  return std::nullopt;
}

// A queue that has become replicated still has its list as a receipt, on its first leader.
std::vector<recorded_parcel> read_stored_parcels(const queue_port& queue,
                                                 const recovered_mailbox& recovered) {
  if (!queue.durable) return {};
  const auto& node = queue.origin->node;
  const auto record = recovered.records.find(std::string{parcel_record_key});
  const auto stored =
      record != recovered.records.end()
          ? receipt_in(queue.id, parcel_receipt_sender, std::as_bytes(std::span{record->second}))
          : node.store.read_receipt(queue.id, parcel_receipt_sender);
  auto parcels = stored ? read_parcel_record(stored->taken) : stored.error();
  if (parcels) return std::move(*parcels);
  node.on_store_failure("cannot read from the store: " + queue.described + ": " + parcels.error().text);
  return {};
}

// The earlier list is still there if its batch found no space.
void write_parcels(const queue_port& queue, std::span<const recorded_parcel> parcels, outgoing& with) {
  receipt list{queue.id, parcel_receipt_sender, 1, encode_parcel_record(parcels)};
  if (!queue.is_replicated()) return with.writes.receipts.assign(1, list);
  std::erase_if(with.writes.records, [](const mailbox_record& one) { return one.key == parcel_record_key; });
  with.writes.records.push_back({queue.id, std::string{parcel_record_key}, receipt_value(list)});
}

// A stream that was deleted and declared again is read from its beginning.
void resume_link(const queue_port& stream, consume& wanted, std::optional<sequence> last) {
  const auto id = mailbox_parcel_id(stream);
  const auto& link = *wanted.link;
  if (link.parcel >> 32U != id >> 32U) return;
  const bool is_same =
      link.parcel == id && link.position <= (last ? last->value : stream.last_sequence.load());
  start_link_at(wanted, is_same ? link.position : 0);
}

void start_link_at(consume& wanted, std::uint64_t offset) {
  wanted.reading = std::make_shared<const stream_reading>(stream_reading{
      {stream_start::from::offset, offset}, wanted.reading ? wanted.reading->filter : stream_filter{}});
}

void wrap_for_link(std::uint64_t parcel, delivery& one) {
  std::string encoded;
  append_to_parcel(encoded, parcel_head{parcel});
  append_to_parcel(encoded, *one.message, one.at.value, one.redelivered);
  if (auto wrapped = envelope_of_parcel(encoded)) one.message = std::move(wrapped);
}

}  // namespace posthorn
