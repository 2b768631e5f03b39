#include "gateway/mqtt/records.hpp"

#include "gateway/mqtt/mqtt.capnp.h"

#include <capnp/message.h>
#include <capnp/serialize.h>

#include <cstring>

namespace posthorn::mqtt {
namespace {

capnp::Data::Reader as_data(std::string_view text) noexcept {
  return {reinterpret_cast<const kj::byte*>(text.data()), text.size()};
}
capnp::Data::Reader as_data(const envelope& message) noexcept {
  return {reinterpret_cast<const kj::byte*>(message.bytes().data()), message.bytes().size()};
}
std::string string_in(capnp::Data::Reader data) { return {data.asChars().begin(), data.size()}; }
envelope_ptr envelope_in(capnp::Data::Reader data) {
  if (data.size() == 0) return nullptr;
  auto read = envelope::read(std::as_bytes(std::span{data.begin(), data.size()}));
  KJ_REQUIRE(read.has_value(), "a record contains an invalid envelope");
  return std::move(*read);
}
unsigned length_of(const auto& list) { return static_cast<unsigned>(list.size()); }

// Each specialization names its `Wire` struct, and has `write` and `read`.
template <class Record>
struct record_codec;

template <class List>
void write_list(auto to, const List& from) {
  unsigned index = 0;
  for (const auto& one : from) {
    if constexpr (std::is_integral_v<typename List::value_type>) {
      to.set(index++, one);
    } else {
      record_codec<typename List::value_type>::write(to[index++], one);
    }
  }
}

template <class List>
void read_list(auto from, List& to) {
  for (const auto one : from) {
    if constexpr (std::is_integral_v<typename List::value_type>) {
      to.insert(to.end(), one);
    } else {
      record_codec<typename List::value_type>::read(one, to.emplace_back());
    }
  }
}

template <>
struct record_codec<subscription> {
  using Wire = wire::Subscription;
  static void write(Wire::Builder to, const subscription& from) {
    to.setFilter(as_data(from.filter));
    to.setOptions(byte_of(from.options));
    to.setId(from.id);
    to.setMember(from.member);
  }
  static void read(Wire::Reader from, subscription& to) {
    to.filter = string_in(from.getFilter());
    to.options = options_of(from.getOptions()).value_or(subscription_options{});
    to.id = from.getId();
    to.member = from.getMember();
  }
};

template <>
struct record_codec<outbound_message> {
  using Wire = wire::Message;
  static void write(Wire::Builder to, const outbound_message& from) {
    if (from.envelope) to.setEnvelope(as_data(*from.envelope));
    to.setUid(from.uid);
    to.setSerial(from.serial);
    to.setQos(from.qos);
    to.setRetain(from.retain);
    write_list(to.initSubscriptionIds(length_of(from.subscription_ids)), from.subscription_ids);
  }
  static void read(Wire::Reader from, outbound_message& to) {
    to.envelope = envelope_in(from.getEnvelope());
    to.uid = from.getUid();
    to.serial = from.getSerial();
    to.qos = from.getQos();
    to.retain = from.getRetain();
    read_list(from.getSubscriptionIds(), to.subscription_ids);
  }
};

template <>
struct record_codec<session_state> {
  using Wire = wire::Session;
  static void write(Wire::Builder to, const session_state& from) {
    to.setVhost(as_data(from.vhost));
    to.setClient(as_data(from.client));
    to.setEpoch(from.epoch);
    to.setLastRequest(from.last_request);
    to.setRun(from.run);
    to.setAddress(as_data(from.address));
    to.setWasPresent(from.was_present);
    to.setWasLost(from.was_lost);
    to.setAccount(as_data(from.account));
    to.setExpiry(from.expiry);
    to.setEndsAt(from.ends_at);
    if (from.will) to.setWill(as_data(*from.will));
    to.setWillDelay(from.will_delay);
    to.setWillAt(from.will_at);
    write_list(to.initSubscriptions(length_of(from.subscriptions)), from.subscriptions);
    write_list(to.initInbound(length_of(from.inbound)), from.inbound);
    write_list(to.initOutbound(length_of(from.outbound)), from.outbound);
    to.setLastSerial(from.last_serial);
    to.setKnownSerial(from.known_serial);
    write_list(to.initUnerased(length_of(from.unerased)), from.unerased);
    write_list(to.initLeftShares(length_of(from.left_shares)), from.left_shares);
  }
  static void read(Wire::Reader from, session_state& to) {
    to.vhost = string_in(from.getVhost());
    to.client = string_in(from.getClient());
    to.epoch = from.getEpoch();
    to.last_request = from.getLastRequest();
    to.run = from.getRun();
    to.address = string_in(from.getAddress());
    to.was_present = from.getWasPresent();
    to.was_lost = from.getWasLost();
    to.account = string_in(from.getAccount());
    to.expiry = from.getExpiry();
    to.ends_at = from.getEndsAt();
    to.will = envelope_in(from.getWill());
    to.will_delay = from.getWillDelay();
    to.will_at = from.getWillAt();
    read_list(from.getSubscriptions(), to.subscriptions);
    read_list(from.getInbound(), to.inbound);
    read_list(from.getOutbound(), to.outbound);
    to.last_serial = from.getLastSerial();
    to.known_serial = from.getKnownSerial();
    read_list(from.getUnerased(), to.unerased);
    read_list(from.getLeftShares(), to.left_shares);
  }
};

template <>
struct record_codec<operation> {
  using Wire = wire::Operation;
  static void write(Wire::Builder to, const operation& from) {
    to.setVerb(static_cast<std::uint8_t>(from.what));
    to.setNumber(from.number);
    record_codec<subscription>::write(to.initSubscription(), from.subscription);
    record_codec<outbound_message>::write(to.initMessage(), from.message);
    to.setText(as_data(from.text));
  }
  static void read(Wire::Reader from, operation& to) {
    to.what = static_cast<operation::verb>(from.getVerb());
    to.number = from.getNumber();
    record_codec<subscription>::read(from.getSubscription(), to.subscription);
    record_codec<outbound_message>::read(from.getMessage(), to.message);
    to.text = string_in(from.getText());
  }
};

template <>
struct record_codec<state_request> {
  using Wire = wire::Request;
  static void write(Wire::Builder to, const state_request& from) {
    to.setVhost(as_data(from.vhost));
    to.setClient(as_data(from.client));
    to.setEpoch(from.epoch);
    to.setNumber(from.number);
    to.setKnownSerial(from.known_serial);
    to.setVhostIdentity(from.vhost_identity);
    write_list(to.initOperations(length_of(from.operations)), from.operations);
  }
  static void read(Wire::Reader from, state_request& to) {
    to.vhost = string_in(from.getVhost());
    to.client = string_in(from.getClient());
    to.epoch = from.getEpoch();
    to.number = from.getNumber();
    to.known_serial = from.getKnownSerial();
    to.vhost_identity = from.getVhostIdentity();
    read_list(from.getOperations(), to.operations);
  }
};

template <>
struct record_codec<state_response> {
  using Wire = wire::Response;
  static void write(Wire::Builder to, const state_response& from) {
    to.setIsRefused(from.is_refused);
    to.setIsForeign(from.is_foreign);
    to.setNextSerial(from.next_serial);
    record_codec<session_state>::write(to.initSession(), from.session);
    write_list(to.initMessages(length_of(from.messages)), from.messages);
    to.setCursor(as_data(from.cursor));
    write_list(to.initRejected(length_of(from.rejected)), from.rejected);
  }
  static void read(Wire::Reader from, state_response& to) {
    to.is_refused = from.getIsRefused();
    to.is_foreign = from.getIsForeign();
    to.next_serial = from.getNextSerial();
    record_codec<session_state>::read(from.getSession(), to.session);
    read_list(from.getMessages(), to.messages);
    to.cursor = string_in(from.getCursor());
    read_list(from.getRejected(), to.rejected);
  }
};

template <>
struct record_codec<table_state> {
  using Wire = wire::Table;
  static void write(Wire::Builder to, const table_state& from) {
    to.setCount(from.count);
    to.setCursor(as_data(from.cursor));
    to.setHasExpiring(from.has_expiring);
    to.setSize(from.size);
    to.setLastSerial(from.last_serial);
    to.setMeasuredUntil(as_data(from.measured_until));
    write_list(to.initRecent(length_of(from.recent)), from.recent);
  }
  static void read(Wire::Reader from, table_state& to) {
    to.count = from.getCount();
    to.cursor = string_in(from.getCursor());
    to.has_expiring = from.getHasExpiring();
    to.size = from.getSize();
    to.last_serial = from.getLastSerial();
    to.measured_until = string_in(from.getMeasuredUntil());
    read_list(from.getRecent(), to.recent);
  }
};

template <>
struct record_codec<peer_change> {
  using Wire = wire::PeerFrame::Change;
  static void write(Wire::Builder to, const peer_change& from) {
    to.setVerb(static_cast<std::uint8_t>(from.what));
    to.setVhost(as_data(from.vhost));
    to.setText(as_data(from.text));
    to.setNumber(from.number);
    to.setAccount(as_data(from.account));
  }
  static void read(Wire::Reader from, peer_change& to) {
    to.what = static_cast<peer_change::verb>(from.getVerb());
    to.vhost = string_in(from.getVhost());
    to.text = string_in(from.getText());
    to.number = from.getNumber();
    to.account = string_in(from.getAccount());
  }
};

template <>
struct record_codec<peer_frame> {
  using Wire = wire::PeerFrame;
  static void write(Wire::Builder to, const peer_frame& from) {
    to.setVerb(static_cast<std::uint8_t>(from.what));
    to.setNumber(from.number);
    to.setVhost(as_data(from.vhost));
    write_list(to.initChanges(length_of(from.changes)), from.changes);
  }
  static void read(Wire::Reader from, peer_frame& to) {
    to.what = static_cast<peer_frame::verb>(from.getVerb());
    to.number = from.getNumber();
    to.vhost = string_in(from.getVhost());
    read_list(from.getChanges(), to.changes);
  }
};

}  // namespace

template <class Record>
std::vector<std::byte> encode_record(const Record& record) {
  capnp::MallocMessageBuilder message{128};
  record_codec<Record>::write(message.initRoot<typename record_codec<Record>::Wire>(), record);
  std::vector<std::byte> out(capnp::computeSerializedSizeInWords(message) * sizeof(capnp::word));
  kj::ArrayOutputStream stream{{reinterpret_cast<kj::byte*>(out.data()), out.size()}};
  capnp::writeMessage(stream, message);
  return out;
}

template <class Record>
Record decode_record(std::span<const std::byte> flat) {
  Record out;
  if (flat.size() < sizeof(capnp::word)) return out;
  auto aligned = kj::heapArray<capnp::word>(flat.size() / sizeof(capnp::word));
  std::memcpy(aligned.asBytes().begin(), flat.data(), aligned.asBytes().size());
  capnp::FlatArrayMessageReader message{aligned, {.traversalLimitInWords = 2 * aligned.size() + 64}};
  record_codec<Record>::read(message.getRoot<typename record_codec<Record>::Wire>(), out);
  return out;
}

template std::vector<std::byte> encode_record(const session_state&);
template session_state decode_record(std::span<const std::byte>);
template std::vector<std::byte> encode_record(const operation&);
template operation decode_record(std::span<const std::byte>);
template std::vector<std::byte> encode_record(const state_request&);
template state_request decode_record(std::span<const std::byte>);
template std::vector<std::byte> encode_record(const state_response&);
template state_response decode_record(std::span<const std::byte>);
template std::vector<std::byte> encode_record(const table_state&);
template table_state decode_record(std::span<const std::byte>);
template std::vector<std::byte> encode_record(const peer_frame&);
template peer_frame decode_record(std::span<const std::byte>);

}  // namespace posthorn::mqtt
