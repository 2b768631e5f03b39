// The settings of a node as the settings of its parts: its broker, and its doors to the outside.
#pragma once

#include "broker/broker.hpp"
#include "cluster/settings.hpp"
#include "gateway/amqp091/server.hpp"
#include "management/views/audit.hpp"
#include "net/http/server.hpp"
#include "net/tls.hpp"
#include "node/config/log.hpp"
#include "node/config/settings.hpp"

namespace posthorn {

// The log outlives the broker. The other functions by which a part tells something are not set.
[[nodiscard]] broker_settings broker_settings_of(const settings& chosen, node_log& log);
[[nodiscard]] key_sources key_sources_of(const settings& chosen);
[[nodiscard]] amqp091::server_settings amqp_settings_of(const settings& chosen);
[[nodiscard]] http::server_limits http_limits_of(const settings& chosen);
// The management port tells the log of its orders by this.
void write_audit(node_log& log, const http::audit_entry& entry);

// Nothing: the node is alone.
[[nodiscard]] std::optional<cluster_settings> cluster_settings_of(const settings& chosen);

// The same for all doors. Without a certificate, it is equal to `tls_settings{}`.
[[nodiscard]] net::tls_settings tls_settings_of(const settings& chosen);
[[nodiscard]] net::tls_login tls_login_of(login_source from);

}  // namespace posthorn
