// The nodes are the addresses of one name, or the targets of its SRV records.
#include "cluster/discovery/source.hpp"
#include "cluster/links/address.hpp"

#include <netdb.h>
#include <resolv.h>

namespace posthorn::cluster::discovering {
namespace {

class address_records final : public source {
public:
  address_records(const dns_name& name, own_entry self)
      : name_{name.name, name.port != 0 ? name.port : self.cluster_port}, self_{std::move(self)} {}

  result<listing> look(const stop_signal&) override {
    const auto endpoints = linking::resolve(name_);
    if (!endpoints) return endpoints.error();
    listing out;
    for (const auto& one : *endpoints)
      out.nodes.push_back({linking::host_and_port{one.address().to_string(), one.port()}.text()});
    keep_one_family(out, self_);
    return out;
  }

private:
  linking::host_and_port name_;
  own_entry self_;
};

class service_records final : public source {
public:
  explicit service_records(std::string name) : name_{std::move(name)} {}

  result<listing> look(const stop_signal&) override {
    std::string answer(NS_MAXMSG, '\0');
    const int size = ::res_search(name_.c_str(), ns_c_in, ns_t_srv,
                                  reinterpret_cast<unsigned char*>(answer.data()), NS_MAXMSG);
    if (size >= 0) return read_srv_answer(std::string_view{answer}.substr(0, static_cast<std::size_t>(size)));
    const bool has_answered = h_errno == HOST_NOT_FOUND || h_errno == NO_DATA;
    return error{errc::unreachable,
                 has_answered ? "the name has no SRV records" : "no name server answers for it"};
  }

private:
  std::string name_;
};

}  // namespace

result<std::unique_ptr<source>> make_source(const dns_name& name, own_entry self, const discovery_settings&) {
  return std::unique_ptr<source>{std::make_unique<address_records>(name, std::move(self))};
}

result<std::unique_ptr<source>> make_source(const srv_name& name, const own_entry&,
                                            const discovery_settings&) {
  return std::unique_ptr<source>{std::make_unique<service_records>(name.name)};
}

}  // namespace posthorn::cluster::discovering
