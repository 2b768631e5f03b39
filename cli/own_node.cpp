#include "cli/own_node.hpp"

#include "node/config/settings.hpp"

#include <unistd.h>
#include <boost/asio/ip/address.hpp>

#include <algorithm>
#include <array>
#include <filesystem>
#include <optional>
#include <vector>

namespace posthorn {
namespace {

// The packages' service starts the node with this file.
constexpr const char* packaged_settings_file = "/etc/posthorn/posthorn.toml";
constexpr const char* data_dir_variable = "POSTHORN_NODE_DATA_DIR";

struct directory_guess {
  std::vector<std::filesystem::path> candidates;
  bool is_named = false;  // by the user, and not by a default
};

directory_guess guess_data_directory(const node_choice& given) {
  if (!given.data_dir.empty()) return {{given.data_dir}, true};
  auto sources = sources_of_process();
  // A mistake in another setting must not hide the directory.
  std::erase_if(sources.environment, [](const auto& each) { return each.first != data_dir_variable; });
  sources.skips_added_tables = true;
  directory_guess out{{}, !sources.environment.empty() || sources.file.has_value()};
  const auto add = [&] {
    if (const auto read = load_settings(sources)) out.candidates.push_back(read->values.node_data_dir);
  };
  if (!sources.environment.empty()) sources.file.reset();
  add();
  if (out.is_named) return out;
  sources.file = packaged_settings_file;
  add();
  return out;
}

std::string url_of_listener(const admin_token::listener& at) {
  const bool is_any = at.address == "::" || at.address == "0.0.0.0";
  const bool is_v6 = at.address.find(':') != std::string::npos;
  const auto host = is_any ? "127.0.0.1" : is_v6 ? '[' + at.address + ']' : at.address;
  return "http://" + host + ':' + std::to_string(at.port);
}

bool is_admin_socket_open(const admin_token& token) {
  const auto connection = connect_to_admin_socket(token);
  if (connection) ::close(*connection);
  return connection.has_value();
}

// A default directory must not take a command away from another node at the default URL.
bool may_follow_default(const admin_token& token, const node_access& access) {
  return is_admin_socket_open(token) && !http_get(access, "/healthz");
}

}  // namespace

bool is_this_machine(const std::string& host) {
  boost::system::error_code is_name;
  if (const auto address = boost::asio::ip::make_address(host, is_name); !is_name)
    return address.is_loopback();
  std::array<char, 256> own{};
  if (host == "localhost" || ::gethostname(own.data(), own.size() - 1) != 0) return host == "localhost";
  const std::string name = own.data();
  return host == name || name.starts_with(host + '.') || host.starts_with(name + '.');
}

bool is_listener_of(const admin_token& token, const std::string& host, std::uint16_t port) {
  return std::any_of(token.listeners.begin(), token.listeners.end(), [&](const admin_token::listener& one) {
    if (one.port != port) return false;
    if (one.address == host) return true;
    if (one.address == "127.0.0.1" || one.address == "::1") return host == "localhost";
    const bool is_v4_loopback = host.starts_with("127.") && is_this_machine(host);
    if (one.address != "::" && one.address != "0.0.0.0") return false;
    return is_v4_loopback || host == "localhost" || (host == "::1" && one.address == "::");
  });
}

result<void> find_own_node(const node_choice& given, node_access& access) {
  const bool has_option = !given.data_dir.empty();
  if (given.has_credentials && !has_option) return {};
  const auto guess = guess_data_directory(given);
  if (guess.candidates.empty()) return {};
  auto directory = guess.candidates.front();
  std::optional<admin_token> token;
  for (const auto& candidate : guess.candidates) {
    auto found = read_admin_token(candidate);
    if (!found || found->listeners.empty() || (token && is_admin_socket_open(*token))) continue;
    token = std::move(found);
    directory = candidate;
  }
  if (has_option && !token) {
    return error{errc::unreachable,
                 "cannot read " + (directory / admin_token::file_name).string() +
                     ": start the node, and run the command as a user who can read its store"};
  }
  const bool is_at_url = token && is_url_of(*token, access.url);
  if (has_option && given.has_url && !is_at_url)
    return refused("the node of " + directory.string() + " does not listen at " + access.url +
                   ": give either --url or --data-dir");
  access.follows_data_dir =
      !given.has_url && (guess.is_named || (token && !is_at_url && may_follow_default(*token, access)));
  if (access.follows_data_dir && token) access.url = url_of_listener(token->listeners.front());
  access.is_url_default = !given.has_url;
  if (!given.has_credentials) access.data_dir = directory.string();
  return {};
}

}  // namespace posthorn
