// The part of the access registry that stores the services of workers, and their releases.
#include "access/access_record.hpp"
#include "access/access_registry.hpp"
#include "access/definitions/definitions_entry.hpp"
#include "access/service_json.hpp"
#include "base/json_parse.hpp"
#include "base/json_text.hpp"
#include "base/readable_text.hpp"

#include <algorithm>

namespace posthorn {
namespace {

constexpr std::size_t kept_release_count = 10, service_count_max = 1000;
constexpr std::size_t service_record_size_max = std::size_t{8} << 20U;

error no_stored_service(std::string_view name) {
  return {errc::refused,
          "there is no service " + in_quotes(shortened(name)) + ": `posthorn services list` shows them",
          error_detail::not_found};
}

// A kind stays as long as its service, and so does the last release that describes it.
void prune_releases(stored_service& service, std::set<std::string> needed) {
  auto& all = service.releases;
  if (all.size() <= kept_release_count) return;
  for (const auto& kind : service.kinds()) needed.insert(service.release_with(kind)->release);
  const auto recent = all.end() - kept_release_count;
  all.erase(std::remove_if(all.begin(), recent,
                           [&](const auto& one) { return !needed.contains(one.manifest->release); }),
            recent);
}

result<void> check_service_limits(const stored_service& service) {
  if (service.kinds().size() <= stored_service::kinds_max &&
      service.releases.size() <= stored_service::releases_max &&
      json_text(service_as_json(service)).size() <= service_record_size_max)
    return {};
  return refused("the service " + in_quotes(service.name) + " would exceed " +
                 std::to_string(stored_service::kinds_max) + " kinds, " +
                 std::to_string(stored_service::releases_max) + " releases or " +
                 std::to_string(service_record_size_max >> 20U) +
                 " MiB of manifests: stop the workers of old releases, or split the service");
}

result<void> check_same_shard_key(const std::string& kind, shard_key stored, shard_key next, const char* of) {
  if (stored == next) return {};
  return refused("the kind " + in_quotes(kind) + " is sharded by " + describe(stored) + ", and this " + of +
                 " shards it by " + describe(next) + ": keep the stored key, or use a new kind name");
}

// The stored actors of a kind depend on its type, its format and its shard key.
result<void> check_kind_continues(const service_manifest& stored, const service_manifest& next,
                                  const kind_manifest& kind) {
  const auto& before = *stored.find_kind(kind.name);
  const auto start = "the kind " + in_quotes(kind.name);
  if (before.is_workflow != kind.is_workflow || before.is_activity != kind.is_activity) {
    return refused(start + " is stored as " + (before.is_workflow ? "a " : "an ") + before.type_name() +
                   ", whose states have another format: use a new kind name");
  }
  if (before.is_capnp != kind.is_capnp) {
    return refused(start + " is stored in " + (before.is_capnp ? "Cap'n Proto" : "JSON") +
                   ", and this release has another format: use a new kind name");
  }
  if (before.has_worker_queue != kind.has_worker_queue)
    return refused(start + " cannot change between a callback and by_workers(): use a new kind name");
  return check_same_shard_key(kind.name, stored.shard_rule_of(before).key, next.shard_rule_of(kind).key,
                              "release");
}

// Workers can take over the kind of a C++ program if they store the same bytes in the same shards.
result<void> check_kind_leaves_program(const access_registry& access, const service_manifest& next,
                                       const kind_manifest& kind) {
  if (!kind.is_capnp) {
    return refused("the kind " + in_quotes(kind.name) +
                   " belongs to a C++ program, whose states have another format: use another kind name");
  }
  const auto* const placed = access.placement_of(kind.name);
  const auto rule = access.shard_rule_of(kind.name);
  if (!(placed != nullptr ? placed->is_sharded() : rule.is_sharded())) return {};
  return check_same_shard_key(kind.name, placed != nullptr ? placed->key : rule.key,
                              next.shard_rule_of(kind).key, "release");
}

bool is_cpp_release(const service_manifest& release) {
  return std::ranges::all_of(release.kinds, &kind_manifest::is_capnp);
}

}  // namespace

const stored_service* access_registry::find_service(std::string_view name) const {
  const auto found = services_->find(name);
  return found == services_->end() ? nullptr : &found->second;
}

const stored_service* access_registry::service_of_kind(std::string_view kind) const {
  const auto* const name = services_->empty() ? nullptr : kind_services_.find(kind);
  return name == nullptr ? nullptr : find_service(*name);
}

bool access_registry::is_deleted_kind(std::string_view kind) const {
  return !deleted_kinds_.empty() && deleted_kinds_.find(kind) != nullptr;
}

const service_manifest* access_registry::manifest_of_kind(std::string_view kind) const {
  if (const auto* const service = service_of_kind(kind)) return service->release_with(kind);
  const auto* const deleted = deleted_kinds_.find(kind);
  return deleted == nullptr ? nullptr : deleted->get();
}

std::set<std::string> access_registry::worker_kinds() const {
  std::set<std::string> out;
  const auto add = [&out](const std::string& kind, const auto&) { out.insert(kind); };
  kind_services_.for_each(add);
  deleted_kinds_.for_each(add);
  return out;
}

result<void> access_registry::check_program_kind(const std::string& kind, const shard_rule& rule) const {
  if (const auto* const stored = manifest_of_kind(kind)) {
    if (const auto& own = *stored->find_kind(kind); own.is_capnp) {
      return rule.is_sharded()
                 ? check_same_shard_key(kind, stored->shard_rule_of(own).key, rule.key, "program")
                 : result<void>{};
    }
    return refused("the kind " + in_quotes(kind) + " was registered by workers of the service " +
                   in_quotes(stored->service) + ", and its states are JSON: use another kind name");
  }
  const auto* const service = find_service(rule.service);
  if (service == nullptr || is_cpp_release(*service->releases.back().manifest)) return {};
  return refused("the service " + in_quotes(rule.service) + " runs in workers: use another service name");
}

// The records of one change arrive in any order, so a kind may already belong to its next service.
void access_registry::set_service(const std::string& name, std::optional<stored_service> next) {
  auto all = std::make_shared<service_map>(*services_);
  if (const auto former = all->extract(name)) {
    for (const auto& kind : former.mapped().kinds()) {
      if (const auto* const owner = kind_services_.find(kind); owner != nullptr && *owner == name)
        kind_services_.erase(kind);
    }
  }
  if (next) {
    for (const auto& kind : next->kinds()) kind_services_.set(kind, name);
    all->emplace(name, std::move(*next));
  }
  services_ = std::move(all);
}

result<void> access_registry::check_new_service(const service_manifest& first) const {
  const auto& name = first.service;
  if (services_->size() >= service_count_max)
    return refused("there are " + std::to_string(service_count_max) + " services already: delete one first");
  bool is_of_program = false;
  shard_rules_.for_each([&](const std::string& kind, const shard_rule& rule) {
    is_of_program = is_of_program || (rule.service == name && manifest_of_kind(kind) == nullptr);
  });
  if (!is_of_program || is_cpp_release(first)) return {};
  return refused("the service " + in_quotes(name) + " belongs to a C++ program: use another service name");
}

result<void> access_registry::check_new_release(const service_manifest& next,
                                                const service_host& host) const {
  for (const auto& kind : next.kinds) {
    const auto& name = kind.name;
    if (const auto* const owner = service_of_kind(name); owner != nullptr && owner->name != next.service) {
      return refused("the kind " + in_quotes(name) + " belongs to the service " + in_quotes(owner->name) +
                     ": use another kind name, or delete that service first");
    }
    if (const auto* const stored = manifest_of_kind(name)) {
      if (auto checked = check_kind_continues(*stored, next, kind); !checked) return checked;
    } else if (home_of_kind(name) || shard_rule_of(name).is_sharded() ||
               (host.has_kind && host.has_kind(name))) {
      if (auto checked = check_kind_leaves_program(*this, next, kind); !checked) return checked;
    }
  }
  return find_service(next.service) == nullptr ? check_new_service(next) : result<void>{};
}

// A standalone node stores only the rules, for the time when it founds a cluster. The newest release has the numbers.
result<access_answer> access_registry::claim_service(const stored_service& service, const service_host& host,
                                                     touched& out) {
  claim_kinds wanted{{}, host.home};
  for (const auto& kind : service.kinds()) {
    auto rule = service.releases.back().manifest->shard_rule_of(*service.release_with(kind)->find_kind(kind));
    if (host.home ? !home_of_kind(kind) : shard_rule_of(kind) != rule)
      wanted.kinds.emplace(kind, std::move(rule));
  }
  return claim(wanted, out);
}

result<access_answer> access_registry::apply(const put_release& c, touched& out) {
  const auto& manifest = *c.manifest;
  const auto* const present = find_service(manifest.service);
  if (const auto* const same = present == nullptr ? nullptr : present->find_release(manifest.release)) {
    if (!is_same_release(*same, manifest)) {
      return refused("the release " + in_quotes(manifest.release) + " of the service " +
                     in_quotes(manifest.service) +
                     " is stored with another manifest: give this release a new name");
    }
    // A kind loses its owner if that node is forgotten before the shards exist.
    return c.host.home ? claim_service(*present, c.host, out) : access_answer::changed;
  }
  if (auto checked = check_new_release(manifest, c.host); !checked) return checked.error();
  auto next = present != nullptr ? *present : stored_service{manifest.service};
  auto needed = c.in_use;
  needed.insert(std::exchange(next.current, manifest.release));
  next.fell_back_from.clear();
  next.releases.push_back({c.manifest, c.date});
  prune_releases(next, std::move(needed));
  if (auto checked = check_service_limits(next); !checked) return checked.error();
  if (auto claimed = claim_service(next, c.host, out); !claimed) return claimed;
  for (const auto& kind : manifest.kinds) {
    if (deleted_kinds_.erase(kind.name)) out.insert(record_name(record_kind::deleted_kind, kind.name));
  }
  set_service(manifest.service, std::move(next));
  out.insert(record_name(record_kind::service, manifest.service));
  return access_answer::created;
}

result<access_answer> access_registry::apply(const select_release& c, touched& out) {
  const auto* const present = find_service(c.service);
  if (present == nullptr) return no_stored_service(c.service);
  if (present->find_release(c.release) == nullptr) {
    return error{errc::refused,
                 "the service " + in_quotes(c.service) + " has no release " +
                     in_quotes(shortened(c.release)) + ": check the name, or start a worker of that release",
                 error_detail::not_found};
  }
  const bool is_outdated = !c.fall_back_from.empty() && c.fall_back_from != present->current;
  if (is_outdated || (present->current == c.release && present->fell_back_from.empty()))
    return access_answer::changed;
  auto next = *present;
  next.current = c.release;
  // A return to the release that was wanted ends the fallback.
  next.fell_back_from = c.is_redeploy || present->fell_back_from == c.release ? "" : c.fall_back_from;
  set_service(c.service, std::move(next));
  out.insert(record_name(record_kind::service, c.service));
  return access_answer::changed;
}

result<access_answer> access_registry::apply(const remove_service& c, touched& out) {
  const auto* const present = find_service(c.name);
  if (present == nullptr) return no_stored_service(c.name);
  for (const auto& kind : present->kinds()) {
    const auto& last = *present->release_with(kind);
    // A kind in Cap'n Proto returns to the programs of the nodes, which may run it already.
    if (last.find_kind(kind)->is_capnp) continue;
    deleted_kinds_.set(kind,
                       std::make_shared<const service_manifest>(service_manifest{
                           last.service, last.release, last.shards, last.replicas, {*last.find_kind(kind)}}));
    out.insert(record_name(record_kind::deleted_kind, kind));
  }
  set_service(c.name, std::nullopt);
  out.insert(record_name(record_kind::service, c.name));
  return access_answer::removed;
}

// Takes all releases of a new service, or none.
result<void> access_registry::import_service(const stored_service& service, const service_host& host,
                                             touched& out) {
  auto next = *this;
  touched changed;
  put_release command{.host = host};
  for (const auto& one : service.releases) {
    command.manifest = one.manifest;
    command.date = one.registered_at;
    command.in_use.insert(one.manifest->release);
    if (const auto put = next.apply(command, changed); !put) return put.error();
  }
  if (const auto used = next.apply(select_release{service.name, service.current}, changed); !used)
    return used.error();
  *this = std::move(next);
  out.merge(changed);
  return {};
}

// A node may load the same file at every start, and that must not undo a deploy.
std::size_t access_registry::import_services(const import_definitions& c, import_report& report,
                                             touched& out) {
  std::size_t taken = 0;
  for (const auto& service : c.what->services) {
    const auto called = "service " + in_quotes(service.name);
    if (const auto* const present = find_service(service.name)) {
      if (service_as_json(*present) != service_as_json(service))
        report.warnings.push_back(called + " exists, and keeps its releases; the current one is " +
                                  in_quotes(present->current));
    } else if (const auto imported = import_service(service, c.host, out); !imported) {
      report.left_out.push_back(called + ": " + imported.error().text);
      continue;
    }
    ++taken;
  }
  return taken;
}

std::optional<std::string> access_registry::service_record(std::string_view name) const {
  if (name.front() == record_kind::service) {
    const auto* const service = find_service(name.substr(1));
    return service != nullptr ? std::optional{json_text(service_as_json(*service))} : std::nullopt;
  }
  const auto* const deleted = deleted_kinds_.find(name.substr(1));
  return deleted != nullptr ? std::optional{manifest_text(**deleted)} : std::nullopt;
}

result<void> access_registry::restore_service_record(std::string_view name, std::string_view text) {
  const std::string own{name.substr(1)};
  if (name.front() == record_kind::service) {
    auto service = read_service(parse_json(text).value);
    if (!service) return service.error();
    if (service->name != own) return corrupted("it describes another service");
    set_service(own, std::move(*service));
    return {};
  }
  auto last = parse_manifest(text);
  if (!last) return last.error();
  if (last->find_kind(own) == nullptr) return corrupted("it describes another kind");
  deleted_kinds_.set(own, std::make_shared<const service_manifest>(std::move(*last)));
  return {};
}

}  // namespace posthorn
