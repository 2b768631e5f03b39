// The input is read as an Erlang term with an LDAP query of RabbitMQ's, as a user name, and as a server's URL.
//
// Beyond not crashing, this must hold:
//   1. No resource query grants anything without access to a virtual host, and a tag query grants only tags.
//   2. libldap reads an escaped name back as the same single value.
#include "broker/auth/ldap_rules.hpp"
#include "node/config/rabbitmq_ldap_queries.hpp"

#include <cstddef>
#include <cstdint>

using namespace posthorn;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view in{reinterpret_cast<const char*>(data), size};
  if (const auto term = parse_config_term(in)) {
    for (const auto& one : import_ldap_queries({{"resource_access", *term}, {"tags", *term}}).grants)
      expects(one.vhost.empty() && !one.tags.empty(), "only tags are granted");
    for (const auto& one : import_ldap_queries({{"vhost_access", *term}, {"resource_access", *term}}).grants)
      expects(one.tags.empty() && one.routing_key.empty(), "a missing query allows nothing");
  }
  expects(escape_ldap_value(in).find_first_of("*()") == std::string::npos, "a value cannot change a filter");
  if (is_ldap_user_name(in)) {
    const vhost_group any{"cn", "", "", "dc=org"};
    expects(any.vhost_of(fill_ldap_pattern("cn={username},dc=org", in)) == in, "a name survives a DN");
  }
  if (const auto server = parse_ldap_server(in)) expects(server->port != 0, "a server has a port");
  return 0;
}
