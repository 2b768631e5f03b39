#include "cluster/simulator/world.hpp"

#include <caf/scheduler/test_coordinator.hpp>

namespace posthorn::cluster::simulated {

namespace {

constexpr std::size_t small_log_file_size = 64 * 1024;

}  // namespace

process::process(world& all, std::size_t at)
    : place{at},
      troubled_at{all.time.now},
      all_{all},
      wall_ahead_{year_2030 + ms{700 * at}},
      actors_{all.time.chance.next(), (wall_ahead_ + all.time.now).count()} {}

bool process::start() {
  broker_settings settings;
  settings.node_name = name_at(place);
  settings.data_directory = all_.machines[place].drive->directory;
  settings.map_size = all_.store_size_max;
  settings.memory_messages_max = all_.memory_max;
  settings.threads = 1;
  settings.faults.skip_fsync = true;
  settings.faults.in_cluster = all_.defect;
  settings.log = [this](node_context::severity how, const std::string& line) { on_line(how, line); };
  settings.simulated = &actors_;
  actors_.watch_points([this](std::string_view point) { all_.note_point(place, point); });
  cluster_settings cluster{.listen = name_at(place) + ":1", .down_after = all_.down_after};
  cluster.groups_per_node = all_.groups_per_node;
  for (std::size_t other = 0; other < all_.machines.size(); ++other)
    cluster.nodes.push_back(name_at(other) + ":1");
  const std::shared_ptr<node_environment> unowned{this, [](node_environment*) {}};
  part = cluster_node::prepare(
      std::move(cluster), settings, [this] { all_.time.fail("a member stays one", name_at(place)); },
      unowned);
  member_ = settings.others;
  auto started = broker::start(std::move(settings));
  if (!started) {
    all_.time.say(started.error().text);
    if (started.error().code != errc::overloaded) all_.time.fail("a node starts", started.error().text);
    return false;
  }
  node = std::move(*started);
  scheduler_ = &dynamic_cast<caf::scheduler::test_coordinator&>(node->system().scheduler());
  watch_leads();
  part->begin_serving(*node, [this] {
    is_ready = true;
    all_.on_ready(*this);
  });
  return true;
}

result<void> process::await(std::future<result<void>> answer) {
  if (node) return {};  // it crashes, and hands nothing over
  if (all_.advance(3s, [&] { return answer.wait_for(0s) == std::future_status::ready; })) {
    actors_.sleep(wall_ahead_ + all_.time.now - ms{actors_.now()});
    return answer.get();
  }
  member_->stop();
  return overloaded("no majority answers");
}

// The write of the log that is under way is lost, torn or whole.
void process::crash() {
  const auto& drive = *all_.machines[place].drive;
  drive.log->power_lasts = static_cast<int>(all_.time.chance.below(4)) - 1;
  if (!turns_.empty() && drive.log_stands_until <= all_.time.now)
    static_cast<void>(directory_->write(turns_.front().what));
  drive.log->power_lasts.reset();
  if (wires != nullptr) wires->stop();
  member_->stop();
  turns_.clear();
  is_ready = false;
  scheduler_ = nullptr;
  node.reset();
  member_.reset();
  part.reset();
  directory_.reset();
  wires = nullptr;
  troubled_at = ms::max();
  alone_since.reset();
}

void process::on_line(node_context::severity how, const std::string& line) {
  all_.time.say(name_at(place) + ": " + line);
  if (line.ends_with("has installed the snapshot")) ++all_.time.totals["copies"];
  if (line.starts_with("group ") && line.find("is the leader in term") != std::string::npos &&
      all_.elections.try_emplace(line, place).first->second != place)
    all_.time.fail("a term has one leader", line);
  if (all_.on_line) all_.on_line(how, line);
}

void process::watch_leads() {
  const auto named = [this](group_id group) {
    return name_at(place) + " in group " + std::to_string(group.value);
  };
  journal_groups::listener told;
  told.on_begun = [this, named](group_id group, std::uint64_t epoch) {
    ++all_.time.totals["leads"];
    all_.time.say(named(group) + " begins the lead " + std::to_string(epoch));
  };
  told.on_ended = [this, named](group_id group) { all_.time.say(named(group) + " ends its lead"); };
  told.on_lease = [this, named](group_id group) {
    for (const auto& other : all_.machines) {
      if (other.running != nullptr && other.running != this && other.running->has_lease(group) &&
          has_lease(group))
        all_.time.fail("there are never two leases", named(group));
    }
  };
  part->groups().listen(std::move(told));
}

bool process::has_lease(group_id group) const {
  return node && part->groups().lease_end(group) > wires->now();
}

// --- actors ---

void process::set_clock() {
  if (scheduler_ != nullptr)
    scheduler_->clock().current_time = caf::actor_clock::time_point{wall_ahead_ + all_.time.now};
}

bool process::stands(caf::resumable* job) const {
  if (all_.machines[place].drive->store_stands_until <= all_.time.now) return false;
  const auto* actor = dynamic_cast<caf::scheduled_actor*>(job);
  return actor != nullptr && std::string_view{actor->name()} == committer_port::kind;
}

ms process::next_work_of_actors() const {
  if (scheduler_ == nullptr) return ms::max();
  const auto& jobs = scheduler_->jobs;
  const auto& timers = scheduler_->clock().schedule;
  auto next = timers.empty() ? ms::max()
                             : std::chrono::ceil<ms>(timers.begin()->first.time_since_epoch()) - wall_ahead_;
  if (!jobs.empty())
    next = std::min(next, jobs.size() == 1 && stands(jobs.front())
                              ? all_.machines[place].drive->store_stands_until
                              : 0ms);
  return std::max(next, actors_stand_until);
}

void process::step_actors() {
  scheduler_->clock().advance_time(0ms);
  auto& jobs = scheduler_->jobs;
  if (jobs.empty()) return;
  std::swap(jobs.front(), jobs[all_.time.chance.below(jobs.size())]);
  if (!stands(jobs.front())) scheduler_->try_run_once();
  if (actors_.crashed()) all_.time.fail("no node gives up", *actors_.crashed());
}

// --- what the node takes from its machine ---

result<std::shared_ptr<cluster_directory>> process::open_directory(const std::filesystem::path&,
                                                                   const std::string& name) {
  const auto& files = all_.machines[place].drive->log;
  files->chance = {draw_seed()};
  auto opened = cluster_directory::open(files, {name, {draw_seed()}, draw_seed()}, small_log_file_size);
  if (opened) directory_ = *opened;
  return opened;
}

result<std::unique_ptr<tcp_links>> process::open_links(const cluster_settings& settings, node_identity self,
                                                       logger) {
  self.address = settings.listen;
  auto made = std::make_unique<node_links>(all_.net, place, std::move(self), settings.down_after);
  wires = made.get();
  return std::unique_ptr<tcp_links>{std::move(made)};
}

directory_writer process::start_writer(std::shared_ptr<cluster_directory>, links&, logger,
                                       std::function<void(const std::string&)>) {
  return [this](directory_write what, task done) {
    if (turns_.size() < 2) turns_.emplace_back();
    turns_.back().what.add(std::move(what));
    turns_.back().answers.push_back(std::move(done));
    if (turns_.size() == 1) sync_later(0ms);
  };
}

void process::sync_later(ms pause) {
  const auto& drive = *all_.machines[place].drive;
  wires->after(pause + drive.sync_delay + all_.time.chance.up_to(drive.sync_time_max), [this, &drive] {
    if (drive.log_stands_until > all_.time.now) return sync_later(20ms);
    if (const auto written = directory_->write(turns_.front().what); !written) {
      if (written.error().code != errc::overloaded) all_.time.fail("no node gives up", written.error().text);
      return sync_later(200ms);
    }
    wires->post([answers = std::move(turns_.front().answers)] {
      for (const auto& done : answers) done();
    });
    turns_.pop_front();
    if (!turns_.empty()) sync_later(0ms);
  });
}

std::uint64_t process::draw_seed() { return all_.time.chance.next() | 1U; }

group_settings process::limits() { return all_.limits; }

replica_store_limits process::store_limits() { return all_.store_limits; }

}  // namespace posthorn::cluster::simulated
