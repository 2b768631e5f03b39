// The fields of each composite type, in their order on the wire. Reading and writing share these lists, and
// tests/e2e/amqp10/amqp10_tables.py compares them with the specification.
#pragma once

#include "gateway/amqp10/performatives.hpp"

namespace posthorn::amqp10 {

enum class field_type : std::uint8_t {
  boolean,
  uint8,
  uint16,
  uint32,
  uint64,
  binary,
  string,
  symbol,
  symbols,
  map,
  composite,
  state,
  outcome,
  any
};
enum class presence : std::uint8_t { optional, mandatory };

template <descriptor>
struct layout {};

void visit_fields(layout<descriptor::open>, auto& of, auto& field) {
  field("container-id", field_type::string, of.container_id, presence::mandatory);
  field("hostname", field_type::string, of.hostname);
  field("max-frame-size", field_type::uint32, of.max_frame_size);
  field("channel-max", field_type::uint16, of.channel_max);
  field("idle-time-out", field_type::uint32, of.idle_time_out);
  field("outgoing-locales", field_type::symbols, of.outgoing_locales);
  field("incoming-locales", field_type::symbols, of.incoming_locales);
  field("offered-capabilities", field_type::symbols, of.offered_capabilities);
  field("desired-capabilities", field_type::symbols, of.desired_capabilities);
  field("properties", field_type::map, of.properties);
}

void visit_fields(layout<descriptor::begin>, auto& of, auto& field) {
  field("remote-channel", field_type::uint16, of.remote_channel);
  field("next-outgoing-id", field_type::uint32, of.next_outgoing_id, presence::mandatory);
  field("incoming-window", field_type::uint32, of.incoming_window, presence::mandatory);
  field("outgoing-window", field_type::uint32, of.outgoing_window, presence::mandatory);
  field("handle-max", field_type::uint32, of.handle_max);
  field("offered-capabilities", field_type::symbols, of.offered_capabilities);
  field("desired-capabilities", field_type::symbols, of.desired_capabilities);
  field("properties", field_type::map, of.properties);
}

void visit_fields(layout<descriptor::attach>, auto& of, auto& field) {
  field("name", field_type::string, of.name, presence::mandatory);
  field("handle", field_type::uint32, of.handle, presence::mandatory);
  field("role", field_type::boolean, of.role, presence::mandatory);
  field("snd-settle-mode", field_type::uint8, of.snd_settle_mode);
  field("rcv-settle-mode", field_type::uint8, of.rcv_settle_mode);
  field("source", field_type::composite, of.source);
  field("target", field_type::composite, of.target);
  field("unsettled", field_type::map, of.unsettled);
  field("incomplete-unsettled", field_type::boolean, of.incomplete_unsettled);
  field("initial-delivery-count", field_type::uint32, of.initial_delivery_count);
  field("max-message-size", field_type::uint64, of.max_message_size);
  field("offered-capabilities", field_type::symbols, of.offered_capabilities);
  field("desired-capabilities", field_type::symbols, of.desired_capabilities);
  field("properties", field_type::map, of.properties);
}

void visit_fields(layout<descriptor::flow>, auto& of, auto& field) {
  field("next-incoming-id", field_type::uint32, of.next_incoming_id);
  field("incoming-window", field_type::uint32, of.incoming_window, presence::mandatory);
  field("next-outgoing-id", field_type::uint32, of.next_outgoing_id, presence::mandatory);
  field("outgoing-window", field_type::uint32, of.outgoing_window, presence::mandatory);
  field("handle", field_type::uint32, of.handle);
  field("delivery-count", field_type::uint32, of.delivery_count);
  field("link-credit", field_type::uint32, of.link_credit);
  field("available", field_type::uint32, of.available);
  field("drain", field_type::boolean, of.drain);
  field("echo", field_type::boolean, of.echo);
  field("properties", field_type::map, of.properties);
}

void visit_fields(layout<descriptor::transfer>, auto& of, auto& field) {
  field("handle", field_type::uint32, of.handle, presence::mandatory);
  field("delivery-id", field_type::uint32, of.delivery_id);
  field("delivery-tag", field_type::binary, of.delivery_tag);
  field("message-format", field_type::uint32, of.message_format);
  field("settled", field_type::boolean, of.settled);
  field("more", field_type::boolean, of.more);
  field("rcv-settle-mode", field_type::uint8, of.rcv_settle_mode);
  field("state", field_type::state, of.state);
  field("resume", field_type::boolean, of.resume);
  field("aborted", field_type::boolean, of.aborted);
  field("batchable", field_type::boolean, of.batchable);
}

void visit_fields(layout<descriptor::disposition>, auto& of, auto& field) {
  field("role", field_type::boolean, of.role, presence::mandatory);
  field("first", field_type::uint32, of.first, presence::mandatory);
  field("last", field_type::uint32, of.last);
  field("settled", field_type::boolean, of.settled);
  field("state", field_type::state, of.state);
  field("batchable", field_type::boolean, of.batchable);
}

void visit_fields(layout<descriptor::detach>, auto& of, auto& field) {
  field("handle", field_type::uint32, of.handle, presence::mandatory);
  field("closed", field_type::boolean, of.closed);
  field("error", field_type::composite, of.error);
}

void visit_fields(layout<descriptor::end>, auto& of, auto& field) {
  field("error", field_type::composite, of.error);
}

void visit_fields(layout<descriptor::close>, auto& of, auto& field) {
  field("error", field_type::composite, of.error);
}

void visit_fields(layout<descriptor::error>, auto& of, auto& field) {
  field("condition", field_type::symbol, of.condition, presence::mandatory);
  field("description", field_type::string, of.description);
  field("info", field_type::map, of.info);
}

void visit_fields(layout<descriptor::source>, auto& of, auto& field) {
  field("address", field_type::string, of.address);
  field("durable", field_type::uint32, of.durable);
  field("expiry-policy", field_type::symbol, of.expiry_policy);
  field("timeout", field_type::uint32, of.timeout);
  field("dynamic", field_type::boolean, of.dynamic);
  field("dynamic-node-properties", field_type::map, of.dynamic_node_properties);
  field("distribution-mode", field_type::symbol, of.distribution_mode);
  field("filter", field_type::map, of.filter);
  field("default-outcome", field_type::outcome, of.default_outcome);
  field("outcomes", field_type::symbols, of.outcomes);
  field("capabilities", field_type::symbols, of.capabilities);
}

void visit_fields(layout<descriptor::target>, auto& of, auto& field) {
  field("address", field_type::string, of.address);
  field("durable", field_type::uint32, of.durable);
  field("expiry-policy", field_type::symbol, of.expiry_policy);
  field("timeout", field_type::uint32, of.timeout);
  field("dynamic", field_type::boolean, of.dynamic);
  field("dynamic-node-properties", field_type::map, of.dynamic_node_properties);
  field("capabilities", field_type::symbols, of.capabilities);
}

void visit_fields(layout<descriptor::coordinator>, auto& of, auto& field) {
  field("capabilities", field_type::symbols, of.capabilities);
}

void visit_fields(layout<descriptor::received>, auto& of, auto& field) {
  field("section-number", field_type::uint32, of.section_number, presence::mandatory);
  field("section-offset", field_type::uint64, of.section_offset, presence::mandatory);
}

void visit_fields(layout<descriptor::rejected>, auto& of, auto& field) {
  field("error", field_type::composite, of.error);
}

void visit_fields(layout<descriptor::modified>, auto& of, auto& field) {
  field("delivery-failed", field_type::boolean, of.delivery_failed);
  field("undeliverable-here", field_type::boolean, of.undeliverable_here);
  field("message-annotations", field_type::map, of.message_annotations);
}

void visit_fields(layout<descriptor::declare>, auto& of, auto& field) {
  field("global-id", field_type::any, of.global_id);
}

void visit_fields(layout<descriptor::discharge>, auto& of, auto& field) {
  field("txn-id", field_type::binary, of.txn_id, presence::mandatory);
  field("fail", field_type::boolean, of.fail);
}

void visit_fields(layout<descriptor::declared>, auto& of, auto& field) {
  field("txn-id", field_type::binary, of.txn_id, presence::mandatory);
}

void visit_fields(layout<descriptor::transactional_state>, auto& of, auto& field) {
  field("txn-id", field_type::binary, of.txn_id, presence::mandatory);
  field("outcome", field_type::outcome, of);
}

void visit_fields(layout<descriptor::sasl_mechanisms>, auto& of, auto& field) {
  field("sasl-server-mechanisms", field_type::symbols, of.sasl_server_mechanisms, presence::mandatory);
}

void visit_fields(layout<descriptor::sasl_init>, auto& of, auto& field) {
  field("mechanism", field_type::symbol, of.mechanism, presence::mandatory);
  field("initial-response", field_type::binary, of.initial_response);
  field("hostname", field_type::string, of.hostname);
}

void visit_fields(layout<descriptor::sasl_challenge>, auto& of, auto& field) {
  field("challenge", field_type::binary, of.challenge, presence::mandatory);
}

void visit_fields(layout<descriptor::sasl_response>, auto& of, auto& field) {
  field("response", field_type::binary, of.response, presence::mandatory);
}

void visit_fields(layout<descriptor::sasl_outcome>, auto& of, auto& field) {
  field("code", field_type::uint8, of.code, presence::mandatory);
  field("additional-data", field_type::binary, of.additional_data);
}

// The states `accepted` and `released` have no fields.
void visit_state_fields(auto& of, auto& field) {
  if (of.kind == state_kind::received) visit_fields(layout<descriptor::received>{}, of, field);
  if (of.kind == state_kind::rejected) visit_fields(layout<descriptor::rejected>{}, of, field);
  if (of.kind == state_kind::modified) visit_fields(layout<descriptor::modified>{}, of, field);
  if (of.kind == state_kind::declared) visit_fields(layout<descriptor::declared>{}, of, field);
}

}  // namespace posthorn::amqp10
