// Passes a request to other nodes of the cluster, and collects their responses.
//
// Threads   called on the HTTP server's threads; a response may come on any thread.
#pragma once

#include "management/api/core/call.hpp"
#include "management/views/cluster_view.hpp"

#include <chrono>
#include <functional>
#include <memory>
#include <vector>

namespace posthorn::http {

// Keeps a copy of the call. The result runs the handler on the HTTP server's threads, and may be called on any.
template <class Handler>
std::function<void(responder)> postponed(Handler run, const call& asked) {
  return [run, &node = asked.node, kept = std::make_shared<const request>(asked.request),
          values = asked.values, who = asked.who, later = asked.later, samples = asked.samples,
          imports = asked.imports, external = asked.external, holder = asked.holder](responder answer) {
    (*later)([run, &node, kept, values, who, later, samples, imports, external, holder,
              answer = std::move(answer)] {
      run({node, *kept, values, who, node.administration.access(), later, samples, imports, external, holder},
          answer);
    });
  };
}

// An error names the node, and says why it did not reply.
void pass_call(const call& asked, node_number to, const request& what, std::chrono::milliseconds within,
               std::function<void(result<response>)> answer);

struct part_of_answer {
  member_summary from;
  result<response> told = response{};
};
using answer_joiner = std::function<response(const std::vector<part_of_answer>&)>;

// Runs the request `whole` on each of the nodes, here by `local`, and answers with the result of `join`.
void run_on_each(std::vector<member_summary> nodes, handler local, const call& asked, const request& whole,
                 answer_joiner join, const responder& answer);

// For a route that is answered `here`, and merges the parts of all members, or only of the one in `?node=`. Each
// node gets the request with `?local=1`, which `local` answers. A standalone node has one part.
void merge_from_nodes(handler local, const call& asked, answer_joiner join, const responder& answer);
// Returns true for the requests that `merge_from_nodes` sends to each node.
[[nodiscard]] bool is_for_one_part(const request& asked);

}  // namespace posthorn::http
