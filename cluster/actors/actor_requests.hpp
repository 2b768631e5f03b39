// Both ends of the blocking requests in which a program's thread asks another node about its actors.
//
// Threads   requests are made on any thread except the cluster thread, which runs the `on_…` functions. A
//           dedicated thread, started at their first request, reads the store for other nodes.
// Errors    `unreachable` if the node is down, `overloaded` if it has not responded in time.
#pragma once

#include "cluster/actors/actor_session.hpp"
#include "durable/state/history.hpp"

#include <boost/asio/thread_pool.hpp>

#include <future>
#include <optional>

namespace posthorn::cluster {

// These functions read this node's store. They return `unreachable` if this node is not the leader of the
// actor's group, or of all `shards`, because its store may then be stale.
[[nodiscard]] result<actor_state> led_state(const node_context& node, std::string_view name);
[[nodiscard]] result<std::vector<std::string>> led_names(const node_context& node,
                                                         const actor_selection& which,
                                                         const std::vector<group_id>& shards = {});
[[nodiscard]] result<std::vector<history_event>> led_history(const node_context& node, std::string_view name,
                                                             std::uint64_t from, std::size_t count_max);

class actor_requests {
public:
  explicit actor_requests(std::shared_ptr<actor_network> network) : network_{std::move(network)} {}

  [[nodiscard]] result<bool> has_path(const std::string& node, const std::string& path);
  // The result has the state and its type, and nothing else. The state is empty if there is none.
  [[nodiscard]] result<actor_state> state(const std::string& node, const std::string& name);
  [[nodiscard]] result<std::vector<std::string>> names(const std::string& node, actor_selection which,
                                                       const std::vector<group_id>& shards = {});
  [[nodiscard]] result<std::vector<history_event>> history(const std::string& node, const std::string& name,
                                                           std::uint64_t from, std::size_t count_max);
  // Returns the names of those that existed.
  [[nodiscard]] result<std::vector<std::string>> forget(const std::string& node,
                                                        const std::vector<std::string>& names);
  // It does not block, and `done` may be called on the cluster thread.
  void search_runs(const std::string& node, const std::string& query,
                   const std::function<void(result<std::string>)>& done);

  void on_ask_path(actor_session& from, std::uint64_t id, const std::string& path);
  void on_ask_state(actor_session& from, std::uint64_t id, const std::string& name);
  void on_ask_names(actor_session& from, std::uint64_t id, wire::PlainFrame::AskNames::Reader question);
  void on_ask_history(actor_session& from, std::uint64_t id, wire::PlainFrame::AskHistory::Reader question);
  void on_ask_forget(actor_session& from, std::uint64_t id, capnp::List<capnp::Data>::Reader names);
  void on_ask_runs(actor_session& from, std::uint64_t id, const std::string& query);
  void on_answer(std::uint64_t id, wire::PlainFrame::Answer::Reader given);
  void on_down(const actor_session& with);
  // Joins the reader thread. Call it once the cluster thread no longer calls this object.
  void shut_down() { reader_.reset(); }

private:
  static constexpr std::chrono::seconds wait_max{30};
  static constexpr std::size_t names_max = 256;   // per response
  static constexpr std::size_t reads_max = 1000;  // reads queued for the reader thread

  struct answer {
    bool found = false;
    actor_state state{};
    std::vector<std::string> names{};
    std::vector<history_event> events{};
  };
  struct open_question {
    std::string node;
    std::function<void(result<answer>)> done;
  };

  // Returns the id of the question.
  std::uint64_t send(const open_question& asked, actor_session::filler question);
  result<answer> ask(const std::string& node, actor_session::filler question);
  void read_for(actor_session& from, std::uint64_t id, std::function<result<answer>()> read);
  static void reply(actor_session& to, std::uint64_t id, const result<answer>& with);

  const std::shared_ptr<actor_network> network_;
  std::map<std::uint64_t, open_question> open_;
  std::size_t read_count_ = 0;
  std::optional<boost::asio::thread_pool> reader_;
};

}  // namespace posthorn::cluster
