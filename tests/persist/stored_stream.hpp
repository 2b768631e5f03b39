// Short ways to define a stream in a store, and to write its messages.
#pragma once

#include "mailbox/message/field_table.hpp"
#include "tests/persist/scratch.hpp"

namespace posthorn {

inline void define_stream(store& in, mailbox_id id) {
  auto queue = *a_queue(id, "log" + std::to_string(id.value)).queue;
  encode_table({{"x-queue-type", field_value::of_string("stream")}}, queue.arguments);
  queue.arguments.erase(0, sizeof(std::uint32_t));  // A definition has the table without its length.
  REQUIRE(write(in, std::vector<topology_change>{queue_added{std::make_shared<queue_definition>(queue)}}));
}

// A message arrives 100,000 ms after its sequence.
inline journal_batch stream_appends(std::uint64_t first, std::uint64_t last, std::size_t size,
                                    char fill = '.') {
  journal_batch out;
  for (auto at = first; at <= last; ++at) {
    out.appends.push_back({{at},
                           message_of(std::to_string(at) + std::string(size, fill)),
                           false,
                           100'000 + static_cast<std::int64_t>(at)});
  }
  return out;
}

}  // namespace posthorn
