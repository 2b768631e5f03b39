#include "node/config/rabbitmq_formation.hpp"

#include <algorithm>
#include <optional>

namespace posthorn {
namespace {

// Each key is taken out when it is used, so that those which mean nothing here remain.
class formation_importer {
public:
  explicit formation_importer(std::vector<formation_key> keys) : keys_{std::move(keys)} {}

  imported_formation run() && {
    const auto backend = take("peer_discovery_backend");
    std::string_view kind = backend ? std::string_view{backend->value} : "classic_config";
    if (constexpr std::string_view module = "rabbit_peer_discovery_"; kind.starts_with(module))
      kind.remove_prefix(module.size());
    if (kind == "classic_config" || kind == "classic") {
      take_list();
    } else if (const auto source = source_for(kind); !source) {
      out_.rest.push_back({backend->line, backend->key, source.error().text});
    } else {
      out_.settings.push_back({"cluster.discovery", *source, *backend});
      take_as("cluster.expected_nodes", "target_cluster_size_hint");
    }
    for (const auto& one : keys_) {
      const bool is_cleanup = one.key.find(".node_cleanup.") != std::string::npos;
      out_.rest.push_back(
          {one.line, one.key,
           is_cleanup
               ? "cluster.forget_after sets when a lost node is removed"
               : "not needed with cluster.nodes or cluster.discovery: see docs/operating/discovery.md"});
    }
    return std::move(out_);
  }

private:
  // A name that ends with a point stands for the next key of its list.
  std::optional<formation_key> take(std::string_view name) {
    const auto whole = "cluster_formation." + std::string{name};
    const auto found = std::find_if(keys_.begin(), keys_.end(), [&](const formation_key& one) {
      return name.ends_with('.') ? one.key.starts_with(whole) : one.key == whole;
    });
    if (found == keys_.end()) return std::nullopt;
    auto out = std::move(*found);
    keys_.erase(found);
    return out;
  }

  std::string value_of(std::string_view name, std::string otherwise) {
    return take(name).value_or(formation_key{0, {}, std::move(otherwise)}).value;
  }

  bool take_as(std::string_view setting, std::string_view name) {
    const auto found = take(name);
    if (found) out_.settings.push_back({setting, found->value, *found});
    return found.has_value();
  }

  // A node is called rabbit@HOST.
  void take_list() {
    std::string list;
    std::optional<formation_key> first;
    while (const auto one = take("classic_config.nodes.")) {
      list += (first ? ", " : "") + one->value.substr(one->value.find('@') + 1) + ":25672";
      if (!first) first = one;
    }
    if (first) out_.settings.push_back({"cluster.nodes", list, *first});
  }

  result<std::string> source_for(std::string_view kind) {
    if (kind == "k8s" || kind == "kubernetes")
      return "kubernetes:" + value_of("k8s.service_name", "rabbitmq");
    if (kind == "etcd") return etcd_source();
    if (kind != "dns")
      return refused(
          "only discovery by a list, DNS, etcd or Kubernetes is supported: see docs/operating/discovery.md");
    const auto name = take("dns.hostname");
    if (!name) return refused("it needs cluster_formation.dns.hostname");
    return "dns:" + name->value;
  }

  result<std::string> etcd_source() {
    bool is_tls = take_as("cluster.discovery_ca", "etcd.ssl_options.cacertfile");
    is_tls = take_as("cluster.discovery_certificate", "etcd.ssl_options.certfile") || is_tls;
    take_as("cluster.discovery_key", "etcd.ssl_options.keyfile");
    std::string servers;
    while (const auto one = take("etcd.endpoints."))
      servers += std::string{servers.empty() ? "" : ","} + (is_tls ? "https://" : "http://") + one->value;
    if (servers.empty()) return refused("it needs cluster_formation.etcd.endpoints.1");
    if (const auto user = take("etcd.username")) servers.insert(servers.find("://") + 3, user->value + '@');
    if (const auto password = take("etcd.password"))
      out_.rest.push_back(
          {password->line, password->key,
           "put the password in a file, and set cluster.discovery_password_file to its path"});
    // RabbitMQ's own keys stay apart, since its cluster may still run.
    return "etcd:" + servers + "/posthorn/" + value_of("etcd.key_prefix", "rabbitmq") + '/' +
           value_of("etcd.cluster_name", "default");
  }

  std::vector<formation_key> keys_;
  imported_formation out_;
};

}  // namespace

imported_formation import_formation(const std::vector<formation_key>& keys) {
  return formation_importer{keys}.run();
}

}  // namespace posthorn
