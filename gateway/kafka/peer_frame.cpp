#include "gateway/kafka/peer_frame.hpp"

#include "gateway/kafka/wire.hpp"
#include "mailbox/kafka/record_batch.hpp"

namespace posthorn::kafka {

namespace {

// Reads or writes the parts of one frame.
class peer_coder {
public:
  peer_coder(wire& w, std::vector<envelope_ptr>& envelopes) : wire_{w}, envelopes_{envelopes} {
    w.set_version(0, /*is_flexible=*/true);
  }

  void part(peer_frame& m) {
    parts(m.number, m.body);
    if (auto* const request = std::get_if<peer_request>(&m.body); request != nullptr && request->user.empty())
      part(request->external);
  }

private:
  template <class... Parts>
  void parts(Parts&... all) {
    untagged(all...);
    wire_.tags();
  }
  template <class... Parts>
  void untagged(Parts&... all) {
    (part(all), ...);
  }
  // Ends a structure with parts in a tagged field. They keep their values if a frame lacks that field.
  template <class... Parts>
  void tagged(Parts&... all) {
    if (!wire_.is_reading()) {
      std::string bytes;
      auto out = wire::writer(bytes);
      peer_coder{out, envelopes_}.untagged(all...);
      wire_.tags(bytes);
    } else if (const auto found = wire_.tags({}); !found.empty()) {
      auto in = wire::reader(found, found.size());
      peer_coder{in, envelopes_}.untagged(all...);
      if (in.error() != nullptr) wire_.fail(in.error());
    }
  }
  template <class Value>
  void part(Value& value) {
    transfer(wire_, value);
  }
  template <class... Alternatives>
  void part(std::variant<Alternatives...>& value) {
    const auto index = wire_.integer(value.index(), 1);
    if (index >= sizeof...(Alternatives)) return wire_.fail("its kind is unknown");
    std::size_t i = 0;
    ((i++ == index
          ? part(wire_.is_reading() ? value.template emplace<Alternatives>() : std::get<Alternatives>(value))
          : void()),
     ...);
  }

  void part(envelope_ptr& batch) {
    if (!wire_.is_reading()) return envelopes_.push_back(std::move(batch));
    if (taken_ == envelopes_.size()) return wire_.fail("a batch is missing");
    batch = envelopes_[taken_++];
    if (batch->body().size() < batch_header_size) wire_.fail("a batch is too short");
  }
  template <class Element>
  void part(std::vector<Element>& all) {
    all.resize(wire_.length(all.size(), wire::length_of::array).value_or(0));
    for (auto& one : all) part(one);
  }
  void part(log_batch& m) { parts(m.offset, m.next_offset, m.epoch, m.bytes); }
  void part(aborted_range& m) { parts(m.producer, m.first, m.marker); }
  void part(producer_description& m) {
    parts(m.producer.id, m.producer.epoch, m.last_sequence, m.coordinator, m.seen_at, m.first_offset);
  }
  void part(std::string& value) { transfer_bytes(wire_, value); }
  void part(std::uint16_t& value) { value = static_cast<std::uint16_t>(wire_.integer(value, 2)); }
  void part(advertised_address& m) { parts(m.host, m.port); }

  void part(append_batch& m) {
    untagged(m.batch);
    tagged(m.owner);
  }
  void part(fetch_batches& m) {
    untagged(m.offset, m.size_max, m.first_may_exceed, m.current_epoch);
    tagged(m.is_committed);
  }
  void part(find_offset& m) {
    untagged(m.timestamp, m.current_epoch);
    tagged(m.is_committed);
  }
  void part(find_arrival& m) { parts(m.offset); }
  void part(find_epoch_end& m) { parts(m.epoch, m.current_epoch); }
  void part(delete_before& m) { parts(m.offset); }
  void part(list_producers&) { parts(); }

  void part(peer_hello& m) { parts(m.plain, m.tls, m.rack, m.wants_reply); }
  void part(peer_goodbye&) { parts(); }
  void part(peer_partition_call& m) { parts(m.vhost, m.name, m.mailbox.value, m.request); }
  void part(partition_answer& m) {
    untagged(m.error, m.offset, m.timestamp, m.start, m.end, m.epoch, m.batches);
    if (wire_.is_reading()) m.stable = m.end;
    tagged(m.stable, m.aborted, m.producers);
  }
  void part(peer_growth&) { parts(); }
  void part(peer_unwatch& m) { parts(m.numbers); }
  void part(peer_request& m) {
    untagged(m.vhost, m.user, m.host, m.bytes);
    tagged(m.connection);
  }
  void part(peer_response& m) { parts(m.bytes); }

  wire& wire_;
  std::vector<envelope_ptr>& envelopes_;
  std::size_t taken_ = 0;
};

}  // namespace

encoded_peer_frame encode_peer_frame(peer_frame frame) {
  encoded_peer_frame encoded;
  std::string head;
  auto out = wire::writer(head);
  peer_coder{out, encoded.envelopes}.part(frame);
  head.resize((head.size() + 7) / 8 * 8);
  const auto bytes = std::as_bytes(std::span{head});
  encoded.head.assign(bytes.begin(), bytes.end());
  return encoded;
}

result<peer_frame> decode_peer_frame(std::span<const std::byte> head, std::vector<envelope_ptr> envelopes) {
  auto in = wire::reader({reinterpret_cast<const char*>(head.data()), head.size()}, head.size());
  peer_frame frame;
  peer_coder{in, envelopes}.part(frame);
  if (in.error() != nullptr)
    return corrupted(std::string{"a Kafka gateway's frame is malformed: "} + in.error());
  return frame;
}

}  // namespace posthorn::kafka
