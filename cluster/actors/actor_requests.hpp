// A program's thread asks another node about its actors, and waits; both ends are here.
//
// Threads   questions are asked on any but the cluster's, where the functions named `on_…` run. A thread of its own reads the
//           store for other nodes, from their first question on.
// Errors    `unreachable`: the node is down. `overloaded`: it has not answered in time.
#pragma once

#include "cluster/actors/actor_session.hpp"

#include <boost/asio/thread_pool.hpp>

#include <future>
#include <optional>

namespace posthorn::cluster {

// These read this node's store. `unreachable`: it does not lead the kind's group, so the store may lag behind.
[[nodiscard]] result<actor_state> led_state(const node_context& node, std::string_view name);
[[nodiscard]] result<std::vector<std::string>> led_names(const node_context& node, std::string_view prefix,
                                                         std::string_view after, std::size_t count_max);

class actor_requests {
public:
  explicit actor_requests(std::shared_ptr<actor_network> network) : network_{std::move(network)} {}

  [[nodiscard]] result<bool> has_path(const std::string& node, const std::string& path);
  // The result has the state and its type, and nothing else. The state is empty if there is none.
  [[nodiscard]] result<actor_state> state(const std::string& node, const std::string& name);
  [[nodiscard]] result<std::vector<std::string>> names(const std::string& node, const std::string& prefix,
                                                       std::string after, std::size_t count_max);

  void on_ask_path(actor_session& from, std::uint64_t id, const std::string& path);
  void on_ask_state(actor_session& from, std::uint64_t id, const std::string& name);
  void on_ask_names(actor_session& from, std::uint64_t id, wire::PlainFrame::AskNames::Reader question);
  void on_answer(std::uint64_t id, wire::PlainFrame::Answer::Reader given);
  void on_down(const actor_session& with);
  // Waits for the thread that reads, when the cluster's calls nothing here any more.
  void shut_down() { reader_.reset(); }

private:
  static constexpr std::chrono::seconds wait_max{30};
  static constexpr std::size_t names_max = 256;   // in one answer
  static constexpr std::size_t reads_max = 1000;  // that wait for the reader

  struct answer {
    bool found = false;
    actor_state state{};
    std::vector<std::string> names{};
  };
  struct open_question {
    std::string node;
    std::shared_ptr<std::promise<result<answer>>> asker;
  };

  result<answer> ask(const std::string& node, actor_session::filler question);
  void read_for(actor_session& from, std::uint64_t id, std::function<result<answer>()> read);
  static void reply(actor_session& to, std::uint64_t id, const result<answer>& with);

  const std::shared_ptr<actor_network> network_;
  std::map<std::uint64_t, open_question> open_;
  std::size_t read_count_ = 0;
  std::optional<boost::asio::thread_pool> reader_;
};

}  // namespace posthorn::cluster
