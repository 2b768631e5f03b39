// The part that queues and streams play in exactly-once links, beside mailbox/queue/reserved_parcels.hpp.
//
// Threads   plain functions.
#pragma once

#include "broker/queues/queue_port.hpp"
#include "broker/queues/writing/outgoing.hpp"
#include "mailbox/queue/parcel_record.hpp"

namespace posthorn {

// Sets `wanted.link` if the arguments ask for parcels. The other fields of `wanted` are set already.
[[nodiscard]] std::optional<refusal> apply_link_request(const queue_port& queue, const field_table& arguments,
                                                        consume& wanted);

// Ends the node if the store cannot be read.
[[nodiscard]] std::vector<recorded_parcel> read_stored_parcels(const queue_port& queue,
                                                               const recovered_mailbox& recovered);
void write_parcels(const queue_port& queue, std::span<const recorded_parcel> parcels, outgoing& with);

// Returns the parcel id in a stream's positions that releases before 0.4.0 stored. See link_positions.hpp.
[[nodiscard]] std::uint64_t mailbox_parcel_id(const queue_port& stream);
// Makes a link's consumer continue after a position with such an id. A partition passes its `last` record.
void resume_link(const queue_port& stream, consume& wanted, std::optional<sequence> last = {});
void start_link_at(consume& wanted, std::uint64_t offset);
// Replaces the message by a parcel that contains it.
void wrap_for_link(std::uint64_t parcel, delivery& one);

}  // namespace posthorn
