#include "cluster/discovery/listing.hpp"

#include "base/base64.hpp"
#include "base/json_text.hpp"
#include "cluster/discovery/json_field.hpp"
#include "cluster/discovery/source_name.hpp"

#include <resolv.h>

#include <algorithm>
#include <array>

namespace posthorn::cluster::discovering {
namespace {

const unsigned char* octets_of(std::string_view text) {
  return reinterpret_cast<const unsigned char*>(text.data());
}

// Returns an empty string if the field is not Base64, or too long.
std::string etcd_bytes(std::string_view text) {
  constexpr std::size_t size_max = 4096;
  if (text.size() > size_max) return {};
  return octets_of_base64(text, base64_form::noncanonical).value_or("");
}

void add_node(listing& to, std::string address, std::string_view name, std::string_view entry) {
  constexpr std::size_t shown_max = 100, name_size_max = 255;
  if (address.empty()) {
    to.skipped.emplace_back(entry.substr(0, shown_max));
  } else {
    to.nodes.push_back({std::move(address), std::string{name.substr(0, name_size_max)}});
  }
}

std::int64_t cluster_port_among(json_field ports, const own_entry& self) {
  for (const auto& item : ports.items()) {
    if (const json_field one{item}; one["name"].text() == "cluster") return one["port"].number();
  }
  return self.cluster_port;
}

// The port of the URL is that of AMQP, which other nodes do not use.
std::string address_in_etcd_value(std::string_view value, std::int64_t cluster_port) {
  constexpr std::string_view query = "?cluster=";
  value = value.substr(0, value.find_last_not_of(" \r\n/") + 1);
  if (const auto at = value.find(query); at != std::string_view::npos) {
    const auto* const end = value.data() + value.size();
    const auto read = std::from_chars(value.data() + at + query.size(), end, cluster_port);
    if (read.ec != std::errc{} || read.ptr != end) return {};
    value = value.substr(0, at);
  }
  const auto url = parse_web_address(value, 1);
  return url ? node_address(url->host, cluster_port) : std::string{};
}

}  // namespace

std::string_view short_name(std::string_view node_name) noexcept {
  constexpr std::string_view usual = "posthorn@";
  return node_name.substr(node_name.starts_with(usual) && node_name != usual ? usual.size() : 0);
}

void keep_one_family(listing& all, const own_entry& self) {
  const auto is_foreign = [&self](const listed_node& one) {
    return one.address.starts_with('[') != self.has_ipv6();
  };
  if (!std::all_of(all.nodes.begin(), all.nodes.end(), is_foreign)) std::erase_if(all.nodes, is_foreign);
}

result<listing> read_endpoint_slices(std::string_view json, const own_entry& self) {
  const auto whole = json_value(json);
  if (!whole || json_field{*whole}["kind"].text() != "EndpointSliceList")
    return corrupted("its response is not a list of EndpointSlices");
  listing out;
  for (const auto& slice : json_field{*whole}["items"].items()) {
    const auto port = cluster_port_among(json_field{slice}["ports"], self);
    // A pod is ready only when it has its cluster, so its conditions do not count.
    for (const auto& item : json_field{slice}["endpoints"].items()) {
      const json_field endpoint{item};
      const auto addresses = endpoint["addresses"].items();
      const auto host = addresses.empty() ? std::string_view{} : json_field{addresses.front()}.text();
      add_node(out, node_address(host, port), endpoint["targetRef"]["name"].text(), host);
    }
  }
  keep_one_family(out, self);
  return out;
}

result<listing> read_endpoints(std::string_view json, const own_entry& self) {
  const auto whole = json_value(json);
  if (!whole || json_field{*whole}["kind"].text() != "Endpoints")
    return corrupted("its response is not an Endpoints object");
  listing out;
  for (const auto& subset : json_field{*whole}["subsets"].items()) {
    const auto port = cluster_port_among(json_field{subset}["ports"], self);
    for (const char* which : {"addresses", "notReadyAddresses"}) {
      for (const auto& item : json_field{subset}[which].items()) {
        const json_field one{item};
        add_node(out, node_address(one["ip"].text(), port), one["targetRef"]["name"].text(),
                 one["ip"].text());
      }
    }
  }
  return out;
}

// The layout is that of RFC 1035, section 4.1, and of RFC 2782.
result<listing> read_srv_answer(std::string_view message) {
  constexpr std::size_t header_size = 12, question_size = 4, record_size = 10, srv_size = 6;
  const auto broken = corrupted("the name server's response cannot be read");
  if (message.size() < header_size) return broken;
  const auto* const octets = octets_of(message);
  const auto word_at = [octets](std::size_t at) { return std::size_t{octets[at]} << 8U | octets[at + 1]; };
  std::array<char, NS_MAXDNAME> name{};
  // It returns the place behind the name, or the message's end and more if there is none.
  const auto expand = [&](std::size_t at) {
    const int size = at >= message.size() ? -1
                                          : ::dn_expand(octets, octets + message.size(), octets + at,
                                                        name.data(), static_cast<int>(name.size()));
    return size < 0 ? message.size() + 1 : at + static_cast<std::size_t>(size);
  };
  std::size_t at = header_size;
  for (auto questions = word_at(4); questions > 0; --questions) at = expand(at) + question_size;
  listing out;
  for (auto answers = word_at(6); answers > 0; --answers) {
    const auto data = expand(at) + record_size;
    if (data > message.size()) return broken;
    at = data + word_at(data - 2);
    if (at > message.size()) return broken;
    if (word_at(data - record_size) != ns_t_srv) continue;
    if (expand(data + srv_size) > at) return broken;
    add_node(out, node_address(name.data(), static_cast<std::int64_t>(word_at(data + 4))), {}, name.data());
  }
  return out;
}

result<etcd_range> read_etcd_range(std::string_view json, std::string_view prefix, const own_entry& self) {
  const auto whole = json_value(json);
  etcd_range out{.revision = whole ? json_field{*whole}["header"]["revision"].number() : 0};
  if (out.revision <= 0 || out.revision == INT64_MAX)
    return corrupted("its response is not an etcd response");
  for (const auto& item : json_field{*whole}["kvs"].items()) {
    const json_field one{item};
    const auto key = etcd_bytes(one["key"].text());
    const auto name = std::string_view{key}.substr(key.starts_with(prefix) ? prefix.size() : 0);
    const auto lease = one["lease"].number();
    if (name == short_name(self.name)) {
      out.has_own_key = true;
      out.own_lease = lease;
    }
    // A node that has put its own key would have named any other port than the usual one.
    const auto port = lease != 0 ? usual_cluster_port : self.cluster_port;
    add_node(out.found, address_in_etcd_value(etcd_bytes(one["value"].text()), port), name, key);
  }
  return out;
}

std::string etcd_value_of(const own_entry& self) {
  const auto url = web_address{false, self.host, self.amqp_port}.text();
  return self.cluster_port == usual_cluster_port ? url
                                                 : url + "?cluster=" + std::to_string(self.cluster_port);
}

}  // namespace posthorn::cluster::discovering
