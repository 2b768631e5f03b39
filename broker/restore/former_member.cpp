#include "broker/restore/former_member.hpp"

#include "access/access_record.hpp"
#include "access/access_registry.hpp"
#include "broker/restore/stranded_messages.hpp"
#include "persist/replicas/replica_writer.hpp"

#include <algorithm>
#include <deque>
#include <memory>
#include <utility>
#include <vector>

namespace posthorn {

namespace {

// Another cluster gives their ids anew.
result<void> forget_groups(store& in, recovered_store& recovered) {
  std::vector<access_record> erased;
  const auto is_group = [](const access_record& one) { return one.name.starts_with(record_kind::group); };
  for (const auto& one : recovered.access) {
    if (is_group(one)) erased.push_back({one.name, std::nullopt});
  }
  std::erase_if(recovered.access, is_group);
  std::deque<topology::changes> changes;
  std::vector<topology_write> writes;
  for (auto& [name, vhost] : recovered.vhosts) {
    auto& its = changes.emplace_back();
    for (auto& queue : vhost.queues) {
      if (queue.group == group_id{}) continue;
      queue.group = {};
      its.emplace_back(queue_added{std::make_shared<const queue_definition>(queue)});
    }
    for (auto& exchange : vhost.exchanges) {
      if (std::exchange(exchange.group, {}) != group_id{}) its.emplace_back(exchange_added{exchange});
    }
    if (!its.empty()) writes.push_back({name, its});
  }
  if (erased.empty() && writes.empty()) return {};
  return in.commit({.topologies = writes, .access = erased});
}

result<access_registry> registry_in(const recovered_store& recovered) {
  access_registry out;
  for (const auto& one : recovered.access) {
    if (auto r = out.restore(one.name, *one.text); !r) return corrupted(r.error().text);
  }
  return out;
}

result<void> note_restore(store& in, recovered_store& recovered) {
  auto& records = recovered.access;
  if (std::ranges::none_of(records, [](const auto& one) { return one.name.starts_with(record_kind::group); }))
    return {};
  auto access = registry_in(recovered);
  if (!access) return access.error();
  if (!access->has_replicated_kinds()) return {};
  access_registry::touched touched;
  if (auto r = access->on(note_data_loss{!access->losses().is_complete_backup}, touched); !r)
    return r.error();
  const access_record noted{*touched.begin(), access->record(*touched.begin())};
  std::erase_if(records, [&noted](const auto& one) { return one.name == noted.name; });
  records.push_back(noted);
  return in.commit({.access = {&noted, 1}});
}

// The founder of the next cluster claims the kinds that it has actors of.
result<void> forget_homes_of_kinds(store& in, recovered_store& recovered) {
  const auto record = std::find_if(recovered.access.begin(), recovered.access.end(), [](const auto& one) {
    return one.name == record_name(record_kind::node, "") &&
           one.text->find("posthorn-kinds") != std::string::npos;
  });
  if (record == recovered.access.end()) return {};
  auto access = registry_in(recovered);
  if (!access) return access.error();
  access_registry::touched touched;
  for (node_number home; home.value <= node_number_max; ++home.value) {
    if (!access->kinds_without_group(home).empty()) (void)access->on(forget_kinds{home}, touched);
  }
  if (touched.empty()) return {};
  const access_record anew{record->name, access->record(record->name)};
  if (anew.text) {
    *record = anew;
  } else {
    recovered.access.erase(record);
  }
  return in.commit({.access = {&anew, 1}});
}

// Nothing is left that could erase a message which comes to a new place.
result<void> finish_erasures(store& in) {
  if (auto r = in.empty_log(); !r) return r;
  while (in.has_pending_erasures()) {
    if (auto r = in.erase_pending(erased_at_once_max); !r) return r;
  }
  return {};
}

}  // namespace

result<bool> leave_cluster_behind(
    store& in, recovered_store& recovered, bool is_to_found,
    const std::function<void(node_context::severity, const std::string&)>& log) {
  // The records of groups still say which mailbox a recovered queue has now.
  const bool has_letters = has_stranded_letters(recovered);
  if (has_letters) {
    const auto access = registry_in(recovered);
    if (!access) return access.error();
    if (auto r = finish_erasures(in); !r) return r.error();
    const auto done = deliver_stranded_letters(in, recovered, *access);
    if (!done) return done.error();
    log(node_context::severity::info,
        "messages were in transit between nodes or Raft groups when this backup was made: " +
            std::to_string(done->delivered) + " are delivered now, " + std::to_string(done->had_arrived) +
            " had arrived, and " + std::to_string(done->for_nobody) +
            " were for deleted queues or for clients");
  }
  if (auto r = note_restore(in, recovered); !r) return r.error();
  if (auto r = forget_groups(in, recovered); !r) return r.error();
  if (auto r = forget_homes_of_kinds(in, recovered); !r) return r.error();
  auto& writer = in.replicas().writer();
  if (auto r = writer.forget_receipts(); !r) return r.error();
  if (!is_to_found || recovered.last_mailbox.value <= mailbox_count_max) return has_letters;
  log(node_context::severity::info,
      "the store is a copy from another cluster: its queues and actors become this node's");
  if (auto r = finish_erasures(in); !r) return r.error();
  if (auto r = writer.renumber(mailbox_id{recovered.mailbox_count}); !r) return r.error();
  return true;
}

}  // namespace posthorn
