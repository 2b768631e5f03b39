// Takes the requests about stored states to the leaders of a kind's shards, and merges their answers. Both are JSON.
//
// Threads   any. No function blocks. `done` is called on any thread, perhaps at once. A node that stops drops it.
// Errors    a request can be repeated unless the code is `refused`.
#pragma once

#include "base/answer_field.hpp"
#include "base/result.hpp"
#include "mailbox/message/ids.hpp"

#include <boost/json/object.hpp>

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {
struct node_context;
struct queue_definition;
}  // namespace posthorn

namespace posthorn::states {

// Those of base/answer_field.hpp would copy an object.
using posthorn::part, posthorn::number_at, posthorn::text_at;
[[nodiscard]] const boost::json::value& part(const boost::json::object& from, std::string_view key);
[[nodiscard]] std::uint64_t number_at(const boost::json::object& from, std::string_view key);
[[nodiscard]] std::string text_at(const boost::json::object& from, std::string_view key);

using answer_handler = std::function<void(result<boost::json::object>)>;

// Runs `work` on a reader thread. It calls `done` if `work` throws, or if too much waits there.
void on_reader(node_context& node, std::function<void()> work, const answer_handler& done);

// Returns the node that runs a queue, or nullopt if it has no leader.
[[nodiscard]] std::optional<node_number> leader_of_queue(const node_context& node,
                                                         const queue_definition& queue);
// The first field of a request is "states", with "scan" (led_states.hpp) or "change" (led_changes.hpp).
void ask_leader(node_context& node, node_number leader, boost::json::object request,
                const answer_handler& done);
// These two serve `other_nodes::search_runs`.
[[nodiscard]] bool is_state_request(std::string_view text) noexcept;
void answer_peer(node_context& node, std::string_view request,
                 const std::function<void(result<std::string>)>& done);

struct scanned_page {
  struct row {
    std::string position;
    boost::json::value value;
  };
  std::vector<row> rows{};
  bool has_more = false, is_rebuilding = false;
  std::uint64_t count = 0, omitted_count = 0;
  std::map<std::uint64_t, std::uint64_t> versions{};
};

// Adds the shards to a scan, and sends it to each leader until that has filled its page.
void scan_at_leaders(node_context& node, const boost::json::object& scan,
                     std::function<void(result<scanned_page>)> done);

// Positions are bytes.
[[nodiscard]] std::string position_text(std::string_view position);
// Throws `call_failure`.
[[nodiscard]] std::string position_in_text(std::string_view text);

// Adds to a counter of the kind.
void count_states(node_context& node, std::string_view kind, std::string_view operation, std::size_t count);

}  // namespace posthorn::states
