#include "node/stopped_node.hpp"

#include "cluster/links/probe.hpp"
#include "management/api/core/json_answer.hpp"
#include "node/config/part_settings.hpp"
#include "node/exit_code.hpp"
#include "node/start_watch.hpp"
#include "node/stopped_server.hpp"
#include "persist/lmdb/directory_lock.hpp"

#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/signal_set.hpp>

#include <csignal>
#include <cstdlib>
#include <iostream>
#include <thread>

namespace posthorn {
namespace {

// A reset tries so long to have the node's replicas made elsewhere, and pauses so long between two tries.
constexpr std::chrono::seconds leaving_time_max{50};
constexpr std::chrono::milliseconds leaving_pause{200};

// Only a member that takes part can leave: the others may need its vote, and its replicas as the source of their copies. So the
// broker runs once more, without a door for clients.
result<void> leave_without_clients(const settings& chosen, node_log& log) {
  boost::asio::io_context steps{1};
  const auto stays = boost::asio::make_work_guard(steps);
  node_membership membership{
      chosen, log, [&steps](std::function<void()> work) { boost::asio::post(steps, std::move(work)); },
      [] {}};
  auto wanted = broker_settings_of(chosen, log);
  if (auto settled = membership.settle_store(); !settled) return settled;
  if (auto prepared = membership.prepare(wanted); !prepared) return prepared;
  const auto running = broker::start(std::move(wanted));
  if (!running) return running.error();
  membership.serve(**running);
  const auto end = std::chrono::steady_clock::now() + leaving_time_max;
  std::optional<result<std::string>> told;
  while (!membership.is_removed()) {
    told.reset();
    membership.leave(/*is_forced=*/true, [&told](const result<std::string>& how) { told = how; });
    while (!told) steps.run_one();
    if (*told || told->error().code == errc::refused || std::chrono::steady_clock::now() >= end) break;
    if (!membership.part()->group().members()->leader) break;
    std::this_thread::sleep_for(leaving_pause);
  }
  (*running)->stop("by reset");
  return membership.is_removed() ? result<void>{} : told->error();
}

boost::json::value name_of_folder(const std::optional<std::filesystem::path>& folder) {
  if (!folder) return nullptr;
  std::error_code ignored;
  return http::text_of(std::filesystem::absolute(*folder, ignored).lexically_normal().string());
}

class stopped_node {
public:
  stopped_node(const settings& chosen, const settings_reader& read_again, node_standing standing)
      : settings_{chosen}, read_again_{read_again}, standing_{std::move(standing)} {}

  std::optional<int> run() {
    if (const auto listening = door_.listen(outside_); !listening) {
      log_.write(log_level::error, "the stopped node cannot keep its management port open, and is exiting: " +
                                       listening.error().text);
      door_.close();
      return to_int(exit_code::unavailable);
    }
    wait_for_signal();
    std::thread outside{[this] { outside_.run(); }};
    log_.write(log_level::info, "only the management port is open until start_app");
    tell_service(log_, "READY=1\nSTATUS=stopped by stop_app");
    const auto stays = boost::asio::make_work_guard(orders_);
    orders_.run();
    tell_service(log_, is_signalled_ ? "STOPPING=1\nSTATUS=stopping" : "RELOADING=1\nSTATUS=restarting");
    door_.close();
    outside_.stop();
    outside.join();
    // The answer to start_app may still wait in the strand of its connection.
    outside_.restart();
    outside_.poll();
    return is_signalled_ ? std::optional{to_int(exit_code::ok)} : std::nullopt;
  }

private:
  using outcome = result<boost::json::object>;

  void wait_for_signal() {
    signals_.async_wait([this](boost::system::error_code aborted, int signal) {
      if (aborted) return;
      wait_for_signal();
      if (signal == SIGHUP)
        return log_.write(log_level::info, "SIGHUP ignored: start_app reloads the settings");
      log_.write(log_level::info, std::string{signal == SIGINT ? "SIGINT" : "SIGTERM"} + ": exiting");
      is_signalled_ = true;
      // An order may take long, and the next start completes or forgets it as after a crash.
      if (is_busy_.exchange(true)) std::_Exit(to_int(exit_code::ok));
      orders_.stop();
    });
  }

  void take(stopped_order order, http::responder answer) {
    if (is_busy_.exchange(true))
      return answer(
          http::error_response(503, "the node is busy with another command: try again in a moment"));
    boost::asio::post(orders_, [this, order = std::move(order), answer = std::move(answer)] {
      const auto done = carry_out(order);
      const bool starts = done && order.what == stopped_order::verb::start;
      is_busy_ = starts;
      answer(done ? http::json_response(*done, starts ? 202 : 200)
                  : http::error_response(done.error().code == errc::refused ? 409 : 503, done.error().text));
      if (starts) orders_.stop();
    });
  }

  outcome carry_out(const stopped_order& order) {
    using enum stopped_order::verb;
    if (order.what == start) return prepare_start();
    return order.what == join ? choose_cluster(order.address) : empty_node(order.what == force_reset);
  }

  // A start that fails ends the program, so what can be seen beforehand is refused here.
  outcome prepare_start() {
    if (const auto read = read_again_(); !read)
      return refused("the node cannot start with its current settings: " + read.error().text);
    if (const auto lock = directory_lock::take(settings_.node_data_dir); !lock) return lock.error();
    log_.write(log_level::info, "start_app: the node is restarting");
    boost::json::object out;
    out["joins"] = joins_.empty() ? boost::json::value{} : boost::json::value(http::text_of(joins_));
    return out;
  }

  outcome empty_node(bool is_forced) {
    if (standing_.shared_cluster && !is_forced) {
      if (const auto left = leave_without_clients(settings_, log_); !left) {
        return error{
            left.error().code,
            "the node cannot leave its cluster, and keeps its store: " + left.error().text +
                ". Start the other members and try again; force_reset empties the node without them"};
      }
      standing_.shared_cluster.reset();
    }
    const auto former = put_store_aside(settings_.node_data_dir, std::nullopt);
    if (!former) return former.error();
    boost::json::object out{{"former_store", name_of_folder(*former)},
                            {"still_listed", standing_.shared_cluster.has_value()},
                            {"lost", http::text_of(standing_.residents)}};
    if (*former)
      log_.write(log_level::warning, "the node is reset; delete the former store when you no longer need it",
                 {{"former", (*former)->string()}});
    standing_ = {};
    joins_.clear();
    is_empty_ = true;
    return out;
  }

  // The node is admitted when it starts: as a member that is stopped it could cost a small cluster its majority.
  outcome choose_cluster(const std::string& address) {
    const auto own = cluster_settings_of(settings_);
    if (!own) return no_cluster_settings();
    const auto found = cluster::probe(*own, address);
    if (const auto fits = check_probed(address, found, settings_.node_name); !fits) return fits.error();
    if (found->cluster == standing_.shared_cluster)
      return boost::json::object{{"former_store", nullptr}, {"member", true}};
    if (standing_.shared_cluster) return refused("this node is in another cluster: run reset first");
    if (!standing_.residents.empty()) {
      return refused(
          "this node has " + standing_.residents +
          ", but a node must be empty to join: run reset first, or let the other nodes join this one");
    }
    const auto former = put_store_aside(settings_.node_data_dir, cluster_choice{address, is_empty_});
    if (!former) return former.error();
    joins_ = address;
    return boost::json::object{{"former_store", name_of_folder(*former)}, {"member", false}};
  }

  const settings& settings_;
  const settings_reader& read_again_;
  node_log log_{std::cerr, settings_.level, settings_.format};

  // These belong to the thread of the orders.
  node_standing standing_;
  std::string joins_;
  bool is_empty_ = false;

  boost::asio::io_context outside_{1}, orders_{1};
  boost::asio::signal_set signals_{outside_, SIGTERM, SIGINT, SIGHUP};
  std::atomic<bool> is_busy_ = false, is_signalled_ = false;
  stopped_server door_{
      settings_, log_, standing_.access,
      [this](stopped_order order, http::responder answer) { take(std::move(order), std::move(answer)); }};
};

}  // namespace

std::optional<int> stay_stopped(const settings& chosen, const settings_reader& read_again,
                                node_standing standing) {
  return stopped_node{chosen, read_again, std::move(standing)}.run();
}

}  // namespace posthorn
