// Makes spans for replicated streams from their outlines, where a store of an older format or a stream whose
// definition came late has none. It reads no message.
//
// Threads   the one that opens the store.
#pragma once

#include "persist/replicas/replica_view.hpp"
#include "persist/tables/stream_spans.hpp"

#include <map>
#include <vector>

namespace posthorn {

struct missing_spans {
  std::map<mailbox_id, std::vector<stream_span>> by_stream;
  std::uint64_t streams_size = 0;  // bytes in stored and in missing spans
};

[[nodiscard]] result<missing_spans> find_missing_spans(const store_snapshot& from);

}  // namespace posthorn
