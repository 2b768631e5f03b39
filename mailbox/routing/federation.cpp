#include "mailbox/routing/federation.hpp"

#include <algorithm>

namespace posthorn {

namespace {

std::optional<std::string_view> hop_field(const field_table& table, std::string_view name) {
  const auto* value = table.find(name);
  return value != nullptr && value->type == 'S' ? as_string(*value) : std::nullopt;
}

}  // namespace

std::optional<std::string> hop_limit::invalid(const field_table& arguments) {
  const auto* hops = arguments.find(max_hops_argument);
  if (hops == nullptr) return "Argument x-max-hops missing";
  if (hops->type != 'l' && hops->type != 'L') return "Argument x-max-hops must be of type long";
  return std::nullopt;
}

hop_limit hop_limit::of(const field_table& arguments) {
  hop_limit out;
  if (const auto* hops = arguments.find(max_hops_argument)) out.hops_max = as_integer(*hops).value_or(1);
  out.downstream_name = hop_field(arguments, "x-downstream-name");
  out.downstream_vhost = hop_field(arguments, "x-downstream-vhost");
  return out;
}

bool hop_limit::lets_pass(const field_table& headers) const {
  const auto* header = headers.find("x-received-from");
  const auto* hops = header != nullptr ? as_array(*header) : nullptr;
  if (hops == nullptr) return true;
  if (std::ssize(*hops) >= hops_max) return false;
  if (!downstream_name || !downstream_vhost) return true;
  return std::none_of(hops->begin(), hops->end(), [this](const field_value& hop) {
    const auto* from = as_table(hop);
    return from != nullptr && hop_field(*from, "cluster-name") == downstream_name &&
           hop_field(*from, "vhost") == downstream_vhost;
  });
}

}  // namespace posthorn
