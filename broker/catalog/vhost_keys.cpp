#include "broker/catalog/vhost_keys.hpp"

#include "access/access_record.hpp"
#include "base/key_ring.hpp"
#include "base/master_keys.hpp"
#include "base/readable_text.hpp"
#include "base/wrapped_key.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "broker/node_context.hpp"
#include "broker/telemetry/metrics_text.hpp"

#include <sys/prctl.h>

#include <algorithm>
#include <utility>

namespace posthorn {

namespace {

std::optional<key_id> default_key_in(const access_registry& access) {
  const auto entry = access.find_vhost(default_key_vhost);
  return entry && entry->key ? std::optional{entry->key->id()} : std::nullopt;
}

error encryption_is_off() {
  return refused("encryption at rest is not enabled: start every node with a master key (store.key_file)");
}

// Creates the keys that are missing, and raises each key to this generation.
edit_keys key_creation(const key_ring& ring, std::uint32_t master, std::uint32_t generation_min) {
  return {[&ring, master, generation_min](const wrapped_key* present) {
    auto key = present != nullptr ? result<wrapped_key>{*present} : ring.generate(master);
    if (key) key->generation = std::max(generation_min, present != nullptr ? present->generation : 0U);
    return key;
  }};
}

// Returns the first member that has not reported this master key, or null.
const member_keys* member_without(const std::vector<member_keys>& members, std::uint32_t master) {
  const auto found = std::find_if(members.begin(), members.end(),
                                  [master](const member_keys& one) { return !one.has_master(master); });
  return found == members.end() ? nullptr : &*found;
}

}  // namespace

bool member_keys::has_master(std::uint32_t id) const {
  return std::find(masters.begin(), masters.end(), id) != masters.end();
}

result<std::shared_ptr<key_ring>> open_key_ring(const key_sources& from) {
  auto masters = read_master_keys(from);
  if (!masters) return masters.error();
  // A core dump would put decrypted messages on the disk.
  if (!masters->empty() && ::prctl(PR_SET_DUMPABLE, 0, 0, 0, 0) != 0)
    return refused("cannot disable core dumps, as encryption at rest requires: allow the system call prctl");
  auto ring = std::make_shared<key_ring>();
  if (auto set = ring->set_masters(std::move(*masters)); !set) return set.error();
  return ring;
}

result<void> encrypt_all_vhosts(access_registry& access, access_registry::touched& touched,
                                const key_ring& ring) {
  const auto masters = ring.masters();
  if (masters->empty()) return {};
  const auto present = default_key_in(access);
  const auto done =
      access.on(key_creation(ring, present ? present->master : masters->ids().front(), 1), touched);
  if (!done) return done.error();
  return {};
}

void encrypt_new_vhosts(access_registry& access, const access_registry::touched& touched,
                        const key_ring& ring) {
  const auto present = default_key_in(access);
  if (!present) return;
  auto command = key_creation(ring, present->master, 1);
  for (const auto& name : touched) {
    const auto entry = name.starts_with(record_kind::vhost) ? access.find_vhost(name.substr(1)) : nullptr;
    if (!entry || entry->key) continue;
    command.vhost = entry->what.name;
    access_registry::touched again;
    expects(access.on(command, again).has_value(), "the ring has the master key that is in use");
  }
}

result<void> follow_keys(const access_registry& access, const access_registry::touched& touched,
                         key_ring& ring) {
  for (const auto& name : touched) {
    if (!name.starts_with(record_kind::vhost)) continue;
    const auto vhost = name.substr(1);
    if (const auto entry = access.find_vhost(vhost); !entry) {
      ring.retire(vhost);
    } else if (!entry->key) {
      ring.put_none(vhost);
    } else if (auto put = ring.put(vhost, *entry->key); !put) {
      return put;
    }
  }
  return {};
}

std::vector<member_keys> keys_of_members(const node_context& node) {
  std::vector<member_keys> out;
  out.push_back({"", node.store.keys().masters()->ids(), default_key_in(*node.access->snapshot())});
  if (node.others != nullptr) node.others->list_keys(out);
  return out;
}

// Any member may have to read what another has written, so the keys are activated only when all have stored them.
std::optional<edit_keys> next_encryption_step(const std::vector<member_keys>& members, const key_ring& ring) {
  const auto& own = members.front();
  if (!own.stored) {
    if (own.masters.empty() || member_without(members, own.masters.front()) != nullptr) return std::nullopt;
    return key_creation(ring, own.masters.front(), 0);
  }
  const auto has_stored = [&own](const member_keys& one) { return one.stored == own.stored; };
  if (own.stored->generation != 0 || !std::all_of(members.begin(), members.end(), has_stored))
    return std::nullopt;
  return key_creation(ring, own.stored->master, 1);
}

edit_keys key_rotation(std::string vhost) {
  return {[](const wrapped_key* present) -> result<wrapped_key> {
            if (present == nullptr || !present->is_active()) return encryption_is_off();
            if (present->generation == UINT32_MAX) return refused("the key has reached its last generation");
            return wrapped_key{present->generation + 1, present->ciphertext};
          },
          std::move(vhost)};
}

result<edit_keys> key_rewrapping(const std::vector<member_keys>& members, const key_ring& ring) {
  if (members.front().masters.empty()) return encryption_is_off();
  const auto master = members.front().masters.front();
  if (const auto* lacking = member_without(members, master)) {
    return refused("nothing was changed: the node " + in_quotes(lacking->node) +
                   (lacking->masters.empty()
                        ? " is down or has no master key: start it with the key " + key_name(master)
                        : " lacks the master key " + key_name(master) +
                              ": add the key there, and send that node SIGHUP"));
  }
  return edit_keys{[&ring, master](const wrapped_key* present) -> result<wrapped_key> {
    if (present == nullptr) return encryption_is_off();
    return ring.rewrap(*present, master);
  }};
}

void find_key_problems(const node_context& node, std::vector<problem>& out) {
  const auto& ring = node.store.keys();
  if (ring.masters()->empty() || ring.current(default_key_vhost)) return;
  const auto members = keys_of_members(node);
  const auto master = members.front().masters.at(0);
  const auto* lacking = member_without(members, master);
  out.push_back({problem_kind::encryption, "/",
                 "new data is not encrypted yet: " +
                     (lacking == nullptr ? "the members are still storing the keys"
                                         : "the node " + in_quotes(lacking->node) +
                                               " is down, or lacks the master key " + key_name(master))});
}

void add_key_metrics(const node_context& node, metrics_text& out) {
  const auto& ring = node.store.keys();
  out.gauge("posthorn_store_encrypted", "1 if new data is encrypted at rest.",
            ring.current(default_key_vhost) ? 1 : 0);
  out.gauge("posthorn_store_master_keys", "Master keys that the node has loaded.",
            ring.masters()->ids().size());
  out.begin("posthorn_store_decryption_failures_total", "counter",
            "Reads of an encrypted record that was altered, or whose key is unknown.");
  out.add(ring.failure_count());
}

}  // namespace posthorn
