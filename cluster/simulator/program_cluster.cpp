#include "cluster/simulator/program_cluster.hpp"

#include "broker/interfaces/metadata_log.hpp"
#include "durable/kinds/actor_command.hpp"

namespace posthorn::cluster::simulated {

namespace {

constexpr ms poll_interval{10};
constexpr ms start_time_max = 10s, repair_time_max = 2min;

std::size_t checked_node_count(int count) {
  if (count < 1 || std::cmp_greater(count, world::machines_max)) {
    throw test_failure{"a test cluster cannot have " + std::to_string(count) + " nodes: use 1 to " +
                       std::to_string(world::machines_max)};
  }
  return static_cast<std::size_t>(count);
}

}  // namespace

program_cluster::program_cluster(const test_cluster_settings& settings)
    : all{settings.seed, checked_node_count(settings.nodes)},
      seed{settings.seed},
      replay{"; seed " + std::to_string(seed) + ": replay it with test_cluster{{.nodes = " +
             std::to_string(settings.nodes) + ", .seed = " + std::to_string(seed) + ", .trace = true}}"},
      nodes_(all.machines.size()) {
  all.time.is_traced = settings.trace;
  all.memory_max = broker_settings{}.memory_messages_max;
  all.store_size_max = std::uint64_t{256} << 20U;
  all.groups_per_node = cluster_settings{}.groups_per_node;
  all.on_ready = [this](process& ready) {
    auto& node = nodes_[ready.place];
    node.host = std::make_unique<hosted_program>(ready);
    node.host->add(std::exchange(node.for_next_start, {}));
  };
  all.on_ending = [this](const process& ending) { nodes_[ending.place].host.reset(); };
  try {
    repair();
  } catch (...) {
    crash_all();
    throw;
  }
}

program_cluster::~program_cluster() {
  if (std::uncaught_exceptions() > exceptions_at_start_ && !has_named_seed_)
    std::fprintf(stderr, "posthorn: an exception has ended the test%s\n", replay.c_str());
  crash_all();
}

void program_cluster::crash_all() {
  all.time.is_traced = false;
  for (std::size_t place = 0; place < nodes_.size(); ++place) all.crash(place);
}

// --- failures ---

void program_cluster::fail(const std::string& what) const {
  has_named_seed_ = true;
  throw test_failure{what + replay};
}

void program_cluster::naming_seed(const std::function<void()>& work) const {
  try {
    work();
  } catch (const std::exception& thrown) {
    if (!std::string_view{thrown.what()}.ends_with(replay)) fail(thrown.what());
    has_named_seed_ = true;
    throw;
  }
}

void program_cluster::throw_failures() {
  if (!all.time.failure.empty()) fail("the simulator's check failed that " + all.time.failure);
  std::string first;
  for (std::size_t place = 0; place < nodes_.size(); ++place) {
    const auto why = nodes_[place].host ? nodes_[place].host->take_failure() : std::nullopt;
    if (why && first.empty())
      first = "node " + std::to_string(place + 1) + " cannot add its program: " + why->text;
  }
  if (!first.empty()) fail(first);
}

// --- time ---

bool program_cluster::run_until(ms limit, const std::function<bool()>& is_done) {
  if (is_stepping_) fail("a handler must not run the test cluster");
  has_named_seed_ = false;
  const auto end = all.time.now + limit;
  for (;;) {
    const auto next =
        faults ? std::clamp(faults->next_due(), all.time.now, std::max(end, all.time.now)) : end;
    is_stepping_ = true;
    const bool is_reached = all.advance(next - all.time.now, is_done);
    is_stepping_ = false;
    throw_failures();
    if (is_reached) return true;
    if (faults) faults->apply_due();
    if (all.time.now >= end) return false;
  }
}

void program_cluster::run_for(ms span) {
  run_until(span, [] { return false; });
}

bool program_cluster::poll_until(ms limit, const std::function<bool()>& is_done) {
  for (const auto end = all.time.now + limit; !is_done();
       run_for(std::min(poll_interval, end - all.time.now))) {
    if (all.time.now >= end) return false;
  }
  return true;
}

// --- programs ---

program_parts program_cluster::parts_of(const std::vector<program>& programs, std::size_t place) const {
  program_parts out;
  naming_seed([&] {
    for (const auto& one : programs) {
      const auto more = one(static_cast<int>(place) + 1);
      out.kinds.insert(out.kinds.end(), more.kinds.begin(), more.kinds.end());
      out.routers.insert(out.routers.end(), more.routers.begin(), more.routers.end());
    }
  });
  return out;
}

void program_cluster::add(const program& more) {
  std::vector<program_parts> parts;
  for (std::size_t place = 0; place < nodes_.size(); ++place) {
    if (faults || !is_up(place) || !all.net.cuts.empty())
      fail("cannot add to all nodes during a fault: call repair() first, or use upgrade()");
    parts.push_back(parts_of({more}, place));
  }
  for (std::size_t place = 0; place < nodes_.size(); ++place)
    nodes_[place].host->add(std::move(parts[place]));
  // Nothing is thrown until all nodes have finished, so that the errors of an invalid kind are one failure.
  all.advance(repair_time_max, [this] {
    return std::none_of(nodes_.begin(), nodes_.end(), [](const auto& one) { return one.host->is_adding(); });
  });
  throw_failures();
  for (auto& node : nodes_) node.programs.push_back(more);
  if (!poll_until(repair_time_max, [this] { return is_healthy(); }))
    fail("the Raft groups of the new kinds have not formed");
}

void program_cluster::start(std::size_t place) {
  if (all.machines[place].running != nullptr) return;
  nodes_[place].for_next_start = parts_of(nodes_[place].programs, place);
  naming_seed([&] { all.start(place); });
}

void program_cluster::hand_over(std::size_t place) {
  auto* const node = all.machines[place].running;
  if (node == nullptr || !node->is_ready) return;
  all.freeze(place, false);
  all.time.say("== " + name_at(place) + " hands over its leaderships");
  const auto is_done = std::make_shared<bool>(false);
  node->wires->post([node, is_done] { node->part->groups().retire([is_done] { *is_done = true; }); });
  run_until(1s, [&] { return *is_done; });
}

void program_cluster::restart(std::size_t place, const program& instead) {
  // The program runs first, so that its exception leaves the node as it is.
  auto& node = nodes_[place];
  auto parts = parts_of(instead ? std::vector{instead} : node.programs, place);
  hand_over(place);
  all.crash(place);
  if (instead) node.programs = {instead};
  node.for_next_start = std::move(parts);
  naming_seed([&] { all.start(place); });
  run_until(start_time_max, [&] { return client_at(place) != nullptr; });
}

void program_cluster::repair() {
  const bool is_repaired = poll_until(repair_time_max, [this, has_mended = false]() mutable {
    bool is_any_down = false;
    for (std::size_t place = 0; place < nodes_.size(); ++place) {
      if (all.machines[place].running != nullptr) continue;
      nodes_[place].for_next_start = parts_of(nodes_[place].programs, place);
      is_any_down = true;
    }
    if (!std::exchange(has_mended, true) || is_any_down) naming_seed([this] { all.mend(); });
    throw_failures();
    return is_healthy();
  });
  if (!is_repaired) fail("the cluster has not recovered within two minutes");
}

// --- nodes ---

std::size_t program_cluster::place_of(int node) const {
  if (node < 1 || std::cmp_greater(node, nodes_.size()))
    fail("there is no node " + std::to_string(node) + ": use 1 to " + std::to_string(nodes_.size()));
  return static_cast<std::size_t>(node) - 1;
}

client* program_cluster::client_at(std::size_t place) const {
  const auto& host = nodes_[place].host;
  return host && !host->is_adding() ? &host->calls() : nullptr;
}

bool program_cluster::is_up(std::size_t place) const {
  return client_at(place) != nullptr && all.at(place).runs();
}

bool program_cluster::is_healthy() const {
  for (std::size_t place = 0; place < nodes_.size(); ++place) {
    if (!is_up(place)) return false;
    const auto& node = all.at(place).node->context();
    if (lease_of(node.schema) != lease_state::held) return false;
  }
  return all.is_whole();
}

}  // namespace posthorn::cluster::simulated
