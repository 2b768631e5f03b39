#include "node/test_server/simulated_nodes.hpp"

#include "cluster/simulator/program_cluster.hpp"
#include "durable/actor_registry.hpp"

namespace posthorn::test_server {

namespace {

class standalone_node final : public simulated_nodes {
public:
  explicit standalone_node(const test_settings& settings) : node_{settings} {}

  std::size_t count() const override { return 1; }
  std::int64_t now() const override { return node_.now() + (down_for_ ? down_for_->count() : 0); }
  std::uint64_t fingerprint() const override { return node_.fingerprint(); }

  void run_until(std::chrono::milliseconds limit, const std::function<bool()>& is_done) override {
    if (!down_for_) {
      node_.advance_until(limit, is_done);
    } else if (!is_done()) {
      *down_for_ += limit;
    }
  }

  std::optional<running_node> node_at(std::size_t) override {
    if (down_for_ || node_.has_crashed()) return std::nullopt;
    return running_node{node_.broker().context(), node_.broker(), node_.client()};
  }
  const node_context* leader_of(group_id) override { return &node_.broker().context(); }

  // A node that is down keeps its broker, which never runs again.
  void inject(fault what, std::size_t) override {
    if (what > fault::start) throw test_failure{"this fault needs a cluster: start three nodes"};
    if (what == fault::start) {
      if (down_for_) node_.crash_and_restart(*std::exchange(down_for_, std::nullopt));
    } else if (!down_for_) {
      fail_at(fault_points[0], 0);
      if (what == fault::stop) node_.restart();
      down_for_.emplace(0);
    }
  }
  void fail_at(std::string_view point, unsigned on) override {
    if (down_for_) throw test_failure{"cannot set a fault point while the node is down"};
    node_.fail_at(point, on);
  }
  bool has_failed() const override { return !down_for_ && node_.has_crashed(); }

private:
  struct open_test_node : raw_test_node {
    using raw_test_node::advance_until;
    using raw_test_node::client;
    using raw_test_node::raw_test_node;
  };

  open_test_node node_;
  std::optional<std::chrono::milliseconds> down_for_;  // nullopt while it runs
};

class clustered_nodes final : public simulated_nodes {
public:
  clustered_nodes(int nodes, const test_settings& settings)
      : cluster_{{.nodes = nodes, .seed = settings.seed}} {
    cluster_.all.on_line = settings.log;
  }

  std::size_t count() const override { return cluster_.all.machines.size(); }
  std::int64_t now() const override {
    return (cluster::simulated::year_2030 + cluster_.all.time.now).count();
  }
  std::uint64_t fingerprint() const override { return cluster_.all.time.fingerprint; }

  void run_until(std::chrono::milliseconds limit, const std::function<bool()>& is_done) override {
    cluster_.all.run_until(limit, is_done);
  }

  std::optional<running_node> node_at(std::size_t place) override {
    if (!cluster_.is_up(place)) return std::nullopt;
    auto& process = cluster_.all.at(place);
    process.set_clock();
    return running_node{process.node->context(), *process.node, *cluster_.client_at(place)};
  }
  const node_context* leader_of(group_id group) override {
    const auto* leader = cluster_.all.leader_of(group);
    if (leader == nullptr || !leader->node->context().actors->lead_of(group)) return nullptr;
    return &leader->node->context();
  }

  void inject(fault what, std::size_t place) override {
    auto& all = cluster_.all;
    switch (what) {
      case fault::stop: cluster_.hand_over(place); [[fallthrough]];
      case fault::crash: return all.crash(place);
      case fault::start:
        all.start(place);
        if (all.machines[place].running == nullptr) throw test_failure{"the node cannot join its cluster"};
        return;
      case fault::pause:
      case fault::resume: return all.freeze(place, what == fault::pause);
      case fault::isolate: return all.isolate(place);
      case fault::heal: return all.heal();
    }
  }
  void fail_at(std::string_view, unsigned) override {
    throw test_failure{"only a standalone node has fault points"};
  }
  bool has_failed() const override { return false; }

private:
  cluster::simulated::program_cluster cluster_;
};

}  // namespace

std::unique_ptr<simulated_nodes> start_nodes(int count, const test_settings& settings) {
  if (count == 1) return std::make_unique<standalone_node>(settings);
  if (!settings.defects.in_workflows.empty()) throw test_failure{"only a standalone node can have a defect"};
  return std::make_unique<clustered_nodes>(count, settings);
}

}  // namespace posthorn::test_server
