#include "cluster/links/probe.hpp"

#include "cluster/links/connection.hpp"

#include <boost/asio/io_context.hpp>

namespace posthorn::cluster {
namespace linking {
namespace {

constexpr std::chrono::seconds probe_time_max{3};

class prober final : public connection_owner {
public:
  result<node_identity> ask(const credentials& proof, const tcp::endpoint& at, std::size_t key_index) {
    connection_context context{proof, *this};
    boost::asio::io_context io{1};
    result<store_id> outcome = error{errc::unreachable, "it does not respond"};
    const auto line = std::make_shared<connection>(
        context, tcp::socket{io}, small_lane, [&outcome](const result<store_id>& told) { outcome = told; },
        key_index);
    line->dial(at);
    io.run_for(probe_time_max);
    if (!outcome) return outcome.error();
    return line->other().node;
  }

private:
  void on_secure(connection& from) override { from.say(hello{}); }
  void on_greeting(connection& from, const handshake_message&) override {
    if (const auto matched = check_match(hello{}, from.other()); !matched)
      return from.linger(matched.error());
    from.linger(from.other().node.store);
  }
  // A probe never carries a lane.
  void on_frames(connection&, std::vector<addressed_frame>&) override {}
  void on_cut(connection&, const error&) override {}
  void on_exception(connection&, direction, std::vector<addressed_frame>&) override {}
};

result<credentials> load_quietly(const cluster_settings& settings) {
  return credentials::load(settings, [](severity, const std::string&) {});
}

}  // namespace
}  // namespace linking

std::vector<std::string> certificate_names_of(const cluster_settings& settings) {
  if (!settings.certificate_names.empty()) return settings.certificate_names;
  std::vector<std::string> hosts;
  for (const auto& address : settings.nodes) {
    if (const auto parsed = linking::parse_address(address)) hosts.push_back(parsed->host);
  }
  return hosts;
}

result<void> check_credentials(const cluster_settings& settings) {
  if (const auto proof = linking::load_quietly(settings); !proof) return proof.error();
  return {};
}

result<node_identity> probe(const cluster_settings& settings, const std::string& address) {
  const auto parsed = linking::parse_address(address);
  if (!parsed) return parsed.error();
  const auto proof = linking::load_quietly(settings);
  if (!proof) return proof.error();
  const auto endpoints = linking::resolve(*parsed);
  if (!endpoints) return endpoints.error();
  for (auto at = endpoints->begin();;) {
    auto found = linking::prober{}.ask(*proof, *at, 0);
    if (!found && found.error().code == errc::refused && proof->shared_keys.size() > 1)
      found = linking::prober{}.ask(*proof, *at, 1);
    if (found || found.error().code == errc::refused || ++at == endpoints->end()) return found;
  }
}

}  // namespace posthorn::cluster
