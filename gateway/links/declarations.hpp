// The queues, exchanges and bindings that a link declares at its ends, on the control channel. They are complete
// when that channel has no more requests.
//
// Threads   plain values. All arguments outlive the requests.
#pragma once

#include "gateway/links/link_client.hpp"
#include "gateway/links/link_headers.hpp"

#include <map>

namespace posthorn::gateway {

// The source's queue, as it was at the last reply.
struct source_queue {
  std::string name;
  std::optional<std::uint64_t> ready_count{};
};

// An object that exists is left as it is. `local` has the federated exchange or queue.
void declare_source(link_client& source, const link_spec& spec, const topology& local, source_queue& queue);
void declare_destination(link_client& destination, const link_spec& spec);
void inspect_source(link_client& source, source_queue& queue, std::function<void()> if_missing = {});

// Keeps the upstream's bindings equal to those of a federated exchange.
class binding_mirror {
public:
  binding_mirror(link_client& source, const link_spec& spec, const link_peers& peers)
      : source_{source}, spec_{spec}, peers_{peers} {}

  // The source is declared. The first call also removes the bindings that earlier connections have left.
  void follow(const topology& local);

private:
  // The number of local bindings and MQTT filters that need each upstream binding, or a change of that number.
  using binding_counts = std::map<upstream_binding, std::int64_t>;

  // Returns the changes since the previous call.
  binding_counts take_changes(const topology& local);
  void replace_exchange(const char* old_suffix, const char* new_suffix);

  link_client& source_;
  const link_spec& spec_;
  const link_peers& peers_;
  std::uint64_t version_ = 0;
  binding_set local_bindings_;
  std::uint64_t live_change_count_ = 0;
  std::vector<std::string> live_keys_;  // sorted
  binding_counts bound_;
};

}  // namespace posthorn::gateway
