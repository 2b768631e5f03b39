// The nodes are the endpoints of a service, ready or not. The API is asked with the service account of the node's pod.
#include "cluster/discovery/web_request.hpp"

#include <algorithm>
#include <cstdlib>
#include <fstream>
#include <iomanip>

namespace posthorn::cluster::discovering {
namespace {

constexpr const char* account_folder = "/var/run/secrets/kubernetes.io/serviceaccount";

result<std::string> word_of_account(const char* file_name) {
  constexpr int size_max = 16384;
  const auto file = std::filesystem::path{account_folder} / file_name;
  std::string word;
  std::ifstream{file} >> std::setw(size_max) >> word;
  if (!word.empty()) return word;
  return refused("cannot read " + file.string() + ": the pod needs a service account whose token is mounted");
}

class service_endpoints final : public source {
public:
  service_endpoints(web_address server, kubernetes_service service, own_entry self, discovery_settings files)
      : server_{std::move(server)},
        service_{std::move(service)},
        self_{std::move(self)},
        files_{std::move(files)} {}

  result<listing> look(const stop_signal& stop) override {
    // Kubernetes renews the token in its file.
    const auto token = word_of_account("token");
    if (!token) return token.error();
    const auto get = [&](std::string path) {
      return ask_server(server_, {std::move(path), {}, "Bearer " + *token}, files_, stop, address_index_);
    };
    const auto slices = get("/apis/discovery.k8s.io/v1/namespaces/" + service_.space +
                            "/endpointslices?labelSelector=kubernetes.io%2Fservice-name%3D" + service_.name);
    if (!slices) return error{errc::unreachable, server_.text() + ": " + slices.error().text};
    if (slices->status == 200) return read_endpoint_slices(slices->body, self_);
    if (slices->status != 403 && slices->status != 404) return slices->refusal();
    // An older Kubernetes has no slices, and a role that was written for RabbitMQ allows only this.
    const auto whole = get("/api/v1/namespaces/" + service_.space + "/endpoints/" + service_.name);
    if (whole && whole->status == 200) return read_endpoints(whole->body, self_);
    return refused(slices->refusal().text +
                   "; the pod's service account needs a role that may list endpointslices");
  }

private:
  const web_address server_;
  const kubernetes_service service_;
  const own_entry self_;
  const discovery_settings files_;
  std::size_t address_index_ = 0;
};

}  // namespace

result<std::unique_ptr<source>> make_source(const kubernetes_service& service, own_entry self,
                                            const discovery_settings& settings) {
  const char* const host = std::getenv("KUBERNETES_SERVICE_HOST");
  const char* const port = std::getenv("KUBERNETES_SERVICE_PORT");
  const auto number = port != nullptr ? std::strtol(port, nullptr, 10) : 0;
  if (host == nullptr || node_address(host, number).empty())
    return refused(
        "not running in a Kubernetes pod: KUBERNETES_SERVICE_HOST and KUBERNETES_SERVICE_PORT do not specify "
        "a server");
  const auto space =
      service.space.empty() ? word_of_account("namespace") : result<std::string>{service.space};
  if (!space) return space.error();
  auto files = settings;
  if (files.ca.empty()) files.ca = std::filesystem::path{account_folder} / "ca.crt";
  if (const auto checked = check_tls_files(files); !checked) return checked.error();
  return std::unique_ptr<source>{std::make_unique<service_endpoints>(
      web_address{true, host, static_cast<std::uint16_t>(number)}, kubernetes_service{*space, service.name},
      std::move(self), std::move(files))};
}

}  // namespace posthorn::cluster::discovering
