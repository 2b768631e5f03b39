#include "cluster/schema/key_reports.hpp"

#include "base/key_ring.hpp"
#include "base/master_keys.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "broker/interfaces/upgrade_gate.hpp"
#include "cluster/links/periodic_work.hpp"
#include "cluster/schema/shared_schema.capnp.h"

#include <utility>

namespace posthorn::cluster {
namespace {

constexpr std::chrono::milliseconds key_report_interval{250};

frame key_report_frame(const member_keys& own) {
  return make_frame<wire::KeyReport>([&own](wire::KeyReport::Builder root) {
    root.setMasters(kj::arrayPtr(own.masters.data(), own.masters.size()));
    if (!own.stored) return;
    root.setStored(true);
    root.setRoot(own.stored->root);
    root.setMaster(own.stored->master);
    root.setGeneration(own.stored->generation);
  });
}

}  // namespace

key_reports::key_reports(node_context& node, links& network, const schema_group& group)
    : node_{node}, network_{network}, group_{group} {
  network_.listen(topic::keys,
                  {.on_frame = [this](node_number from, const frame& what) { on_frame(from, what); },
                   .on_down = [this](node_number member) { forget(member); },
                   .on_refused = [this](node_number member) { forget(member); }});
}

void key_reports::serve() {
  if (node_.store.keys().masters()->empty()) return;
  run_periodically(network_, key_report_interval, "the key reports", [this] { on_tick(); });
}

void key_reports::list(std::vector<member_keys>& out) const {
  const auto all = group_.members();
  const std::lock_guard guard{mutex_};
  for (const auto& one : all->members) {
    if (one.number == all->self) continue;
    const auto found = reports_.find(one.number);
    out.push_back(found != reports_.end() ? found->second : member_keys{});
    out.back().node = one.name;
  }
}

void key_reports::on_tick() {
  const auto all = group_.members();
  const auto members = keys_of_members(node_);
  for (const auto& one : all->members) {
    if (network_.is_up(one.number) && network_.has_room(one.number, topic::keys))
      network_.send(one.number, topic::keys, key_report_frame(members.front()));
  }
  if (all->leader != all->self || !open_request_.expired()) return;
  auto step = next_step(members);
  if (!step) return;
  const auto request = std::make_shared<bool>();
  open_request_ = request;
  // After a failure, a later tick takes the same step again.
  node_.access->post(access_request{std::move(*step), [request](const result<access_answer>&) {}});
}

std::optional<access_command> key_reports::next_step(const std::vector<member_keys>& members) {
  constexpr std::size_t records_in_step_max = 128;
  const auto& ring = node_.store.keys();
  if (auto step = next_encryption_step(members, ring)) return std::move(*step);
  const auto access = node_.access->snapshot();
  if (access->version() == encrypted_version_ || !ring.current(default_key_vhost) ||
      !is_upgraded_everywhere(node_.schema))
    return std::nullopt;
  auto names = access->records_with_clear_secrets();
  while (names.size() > records_in_step_max) names.erase(names.begin());
  if (!names.empty()) return rewrite_records{std::move(names)};
  encrypted_version_ = access->version();
  return std::nullopt;
}

void key_reports::on_frame(node_number from, const frame& what) {
  member_keys report;
  const auto read = read_frame<wire::KeyReport>(what, [&report](wire::KeyReport::Reader root) {
    for (const auto id : root.getMasters()) {
      if (report.masters.size() < master_keys::count_max) report.masters.push_back(id);
    }
    if (root.getStored()) report.stored = key_id{root.getRoot(), root.getMaster(), root.getGeneration()};
  });
  if (!read) return network_.drop(from, read.error().text);
  const std::lock_guard guard{mutex_};
  reports_[from] = std::move(report);
}

void key_reports::forget(node_number member) {
  const std::lock_guard guard{mutex_};
  reports_.erase(member);
}

}  // namespace posthorn::cluster
