// A background job that answers a request about Kafka topics or consumer groups. It asks this node's coordinators,
// and each partition at its leader.
//
// Threads   the job's own, which may block. Every wait has a deadline.
#pragma once

#include "management/api/core/call.hpp"
#include "management/views/awaited.hpp"
#include "management/views/topic_view.hpp"

#include <chrono>
#include <set>
#include <vector>

namespace posthorn::http {

// Returns null if the node shows no topics.
[[nodiscard]] inline const topic_view* topics_of(const call& asked) {
  return asked.node.topology == nullptr ? nullptr : asked.node.topology->topics();
}

class topic_job {
public:
  static constexpr std::chrono::milliseconds read_time{2000}, write_time{10'000};

  // Responds with the result of `work`, and with the job's warnings.
  static void start(const call& original, const responder& answer, std::function<response(topic_job&)> work);

  // Returns a result for each probe, in their order. An unknown result causes a warning.
  [[nodiscard]] std::vector<probe_result> probe(const topology& where,
                                                const std::vector<partition_probe>& probes);
  [[nodiscard]] awaited<kafka::group_answer> ask(const queue_definition& coordinator, std::string group,
                                                 kafka::group_request what,
                                                 std::chrono::milliseconds within) const;
  // Sends the request to another node, which answers for its own part.
  [[nodiscard]] awaited<result<response>> pass(node_number to, request what,
                                               std::chrono::milliseconds within) const;

  const call& asked;
  std::set<std::string> warnings;

private:
  explicit topic_job(const call& kept) : asked{kept} {}

  std::vector<probe_result> probe_at(std::optional<node_number> leader, const topology& where,
                                     const std::vector<partition_probe>& probes);

  std::set<std::optional<node_number>> silent_;  // The job waits only once for a node. nullopt is this node.
};

// Answers the probes of another node's job.
void answer_probes(const call& asked, const responder& answer);

}  // namespace posthorn::http
