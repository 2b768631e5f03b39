// Handles requests for the access registry in a cluster. It applies them to a copy of the snapshot, and
// proposes the changed records to the cluster metadata (broker/interfaces/metadata_log.hpp). If another node has changed
// any record first, it starts over.
//
// Threads   none: it belongs to the access registry's actor.
#pragma once

#include "broker/interfaces/catalog_port.hpp"

#include <cstdint>
#include <deque>
#include <optional>
#include <utility>
#include <vector>

namespace posthorn {

class catalog_proposer {
public:
  catalog_proposer(node_context& node, access_port& port) : node_{node}, port_{port} {}

  void on(access_request request);
  void on(const proposal_answered& answered);
  // A handler has thrown. Requests that were not proposed are tried again, or rejected.
  void resume(bool may_retry);
  // The snapshot now reflects this version of the metadata records.
  void on_followed(std::uint64_t version) noexcept { version_ = version; }

private:
  struct attempt {
    access_request request;
    result<access_answer> outcome = access_answer::changed;
    std::optional<import_report> report_before{};  // an import adds to its report at each attempt
  };

  void propose_waiting();
  [[nodiscard]] std::vector<access_record> try_waiting();
  void answer_all();
  void take_back();

  node_context& node_;
  access_port& port_;

  std::uint64_t version_ = 0;  // 0 while the snapshot is the one loaded from the store
  std::deque<access_request> waiting_;
  std::deque<attempt> proposed_;
  enum class phase : std::uint8_t { trying, proposed, answering };
  phase phase_ = phase::trying;  // of `proposed_`
};

}  // namespace posthorn
