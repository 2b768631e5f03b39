// The packets that a simple MQTT client needs beyond gateway/mqtt/packet.hpp, whose `next_frame`,
// `append_publish` and `append_ack` serve both sides. Its `decode` reads a server's acknowledgements, and a
// PUBLISH without subscription identifiers.
//
// Threads   pure functions.
#pragma once

#include "gateway/mqtt/packet.hpp"

namespace posthorn::mqtt {

// Sends no will. Of the properties, it sends the session expiry and the Receive Maximum.
void append_connect(std::string& out, const connect_packet& packet);
void append_subscribe(std::string& out, protocol_version version, std::uint16_t packet_id,
                      const subscription_request& request);
void append_pingreq(std::string& out);
void append_client_disconnect(std::string& out);

// Returns nullopt if the frame is not a valid CONNACK. Of the properties, it reads the Receive Maximum and the
// Reason String. The return codes of older versions are translated.
[[nodiscard]] std::optional<connack_packet> decode_connack(const frame& packet, protocol_version version);
// Returns the code for the first filter, or nullopt if the frame is not a valid SUBACK.
[[nodiscard]] std::optional<reason> decode_suback(const frame& packet, protocol_version version);

}  // namespace posthorn::mqtt
