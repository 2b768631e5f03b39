#include "cluster/calls/call_frame.hpp"

#include "cluster/calls/calls.capnp.h"

namespace posthorn::cluster {

frame to_frame(const call_frame& from) {
  auto out = make_frame<wire::LeaderCallFrame>([&](auto to) {
    to.setIncarnation(from.incarnation);
    to.setNumber(from.number);
    to.setKind(static_cast<std::uint8_t>(from.what));
    to.setBytes(as_data(from.bytes));
    to.setStamp(as_data(from.stamp));
    to.setService(from.service);
    to.setRaftGroup(from.group.value);
    to.setMetadataIndex(from.metadata_index);
    to.setFailsInBackup(from.fails_in_backup);
  });
  out.envelopes = from.messages;
  return out;
}

result<call_frame> read_call_frame(const frame& from) {
  call_frame out;
  const auto read = read_frame<wire::LeaderCallFrame>(from, [&](auto in) {
    out = {.incarnation = in.getIncarnation(),
           .number = in.getNumber(),
           .what = static_cast<call_frame::kind>(in.getKind()),
           .bytes = text_of(in.getBytes()),
           .stamp = text_of(in.getStamp()),
           .messages = from.envelopes,
           .service = in.getService(),
           .group = {in.getRaftGroup()},
           .metadata_index = in.getMetadataIndex(),
           .fails_in_backup = in.getFailsInBackup()};
  });
  if (!read) return read.error();
  if (out.what > call_frame::kind::unreachable) return corrupted("the frame of a call has an unknown kind");
  return out;
}

}  // namespace posthorn::cluster
