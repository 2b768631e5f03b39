#include "cli/cluster/local_nodes.hpp"

#include "node/config/setting_value.hpp"
#include "node/private_file.hpp"

#include <unistd.h>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>

#include <array>

namespace posthorn {
namespace {

bool are_ports_free(unsigned first, unsigned count) {
  boost::asio::io_context io;
  boost::system::error_code failure;
  for (const unsigned offset : {0U, local_node::http_offset, local_node::links_offset}) {
    for (unsigned index = 0; index < count && !failure; ++index) {
      boost::asio::ip::tcp::acceptor trial{io};
      trial.open(boost::asio::ip::tcp::v4(), failure);
      trial.set_option(boost::asio::socket_base::reuse_address{true}, failure);
      trial.bind(
          {boost::asio::ip::address_v4::loopback(), static_cast<std::uint16_t>(first + offset + index)},
          failure);
    }
  }
  return !failure;
}

result<unsigned> first_free_port(const local_cluster_plan& plan) {
  constexpr unsigned step = 10, distance_max = 500;
  for (unsigned port = plan.port; port < plan.port + distance_max; port += step) {
    if (are_ports_free(port, plan.count)) return port;
  }
  return overloaded("the ports from " + std::to_string(plan.port) +
                    " on are in use: choose others with --port");
}

result<void> make_cluster_secret(const std::filesystem::path& file) {
  if (std::error_code ignored; std::filesystem::exists(file, ignored)) return {};
  std::array<unsigned char, 64> chance{};
  if (::getentropy(chance.data(), chance.size()) != 0)
    return refused("cannot get random bytes for the cluster secret");
  std::string text;
  for (const auto one : chance) text += "0123456789abcdef"[one % 16];
  return write_private_file(file, text + '\n');
}

std::string local_settings_of(const local_node& one, const std::filesystem::path& directory,
                              const std::string& listed) {
  const std::pair<const char*, std::string> lines[] = {
      {"node.name", one.name},         {"node.data_dir", (directory / one.name).string()},
      {"amqp.listen", one.amqp()},     {"http.listen", one.management()},
      {"http.metrics_listen", "none"}, {"cluster.listen", one.links()},
      {"cluster.nodes", listed},       {"cluster.secret_file", (directory / "secret").string()}};
  std::string out = "# `posthorn cluster start-local` overwrites this file at each start.\n";
  for (const auto& [key, value] : lines) out += key + (" = " + toml_string(value)) + '\n';
  return out;
}

}  // namespace

result<std::vector<local_node>> lay_out_nodes(const local_cluster_plan& plan) {
  std::error_code ignored;
  const auto directory = std::filesystem::absolute(plan.directory, ignored).lexically_normal();
  const auto name_at = [](unsigned index) { return "mq" + std::to_string(index + 1); };
  unsigned count_before = 0;
  for (unsigned index = 0; index < local_cluster_plan::count_max; ++index) {
    if (std::filesystem::exists(directory / name_at(index), ignored)) count_before = index + 1;
  }
  if (count_before > plan.count) {
    return refused(plan.directory + " contains a cluster of " + std::to_string(count_before) +
                   " nodes: start the same number, or choose another --data-dir");
  }
  const auto port = first_free_port(plan);
  if (!port) return port.error();
  if (const auto made = make_cluster_secret(directory / "secret"); !made) return made.error();
  std::vector<local_node> nodes;
  std::string listed;
  for (unsigned index = 0; index < plan.count; ++index) {
    nodes.push_back(
        {name_at(index), *port + index, std::filesystem::path{plan.directory} / (name_at(index) + ".toml")});
    // Nodes that are added stay off the list, so that they cannot found a second cluster among themselves.
    if (count_before == 0 || index < count_before) listed += (index == 0 ? "" : ", ") + nodes.back().links();
  }
  for (const auto& one : nodes) {
    if (const auto written = write_private_file(one.settings_file, local_settings_of(one, directory, listed));
        !written)
      return written.error();
  }
  return nodes;
}

}  // namespace posthorn
