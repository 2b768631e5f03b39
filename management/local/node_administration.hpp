// Carries out in the broker what the management API changes.
//
// Threads   `attach` from the thread that starts the broker; everything else from any.
#pragma once

#include "broker/broker.hpp"
#include "management/views/administration.hpp"
#include "management/views/delayed_view.hpp"

#include <atomic>
#include <functional>
#include <utility>

namespace posthorn {

class node_administration final : public http::administration, public http::delayed_view {
public:
  // From here on there is something to change. It stays until the HTTP server no longer calls its handler.
  void attach(broker& running) noexcept { broker_ = &running; }
  // Names who writes the audit log, before the first request comes. Without one, its lines go to the broker's log.
  void audit_by(std::function<void(const http::audit_entry&)> writer) { audit_ = std::move(writer); }

  [[nodiscard]] std::shared_ptr<const access_registry> access() const override;
  void change(access_command command, std::function<void(const result<access_answer>&)> answer) override;
  void hash(secret password, std::optional<password_hash::scheme> how,
            std::function<void(result<password_hash>)> answer) override;
  void close_connections(const std::optional<std::string>& vhost, const std::optional<std::string>& user,
                         const std::string& reason) override;
  void export_topology(const std::optional<std::string>& vhost, definitions& to) const override;
  [[nodiscard]] std::shared_ptr<const topology> present_topology(const std::string& vhost) const override;
  void import_topology(imported_topology what,
                       std::function<void(result<std::vector<http::refused_declaration>>)> answer) override;
  [[nodiscard]] bool is_traced(const std::string& vhost) const override;
  void trace(const std::string& vhost, bool is_on) override;
  [[nodiscard]] std::uint64_t used_quota(const std::string& vhost) const override;
  void list_keys(std::vector<member_keys>& out) const override;
  [[nodiscard]] result<edit_keys> plan_rotation(const std::string& vhost) const override;
  [[nodiscard]] result<edit_keys> plan_rewrap() const override;
  [[nodiscard]] std::string session_key(const std::string& stored) const override;
  [[nodiscard]] bool is_in_cluster() const override;
  void warn(const std::string& text) override;
  void record(const http::audit_entry& entry) override;
  void keep(std::string_view kind, std::string_view place, std::string_view reason,
            std::string_view source) override;

  void list_delayed(const std::string& vhost, const std::string& exchange, const delayed_id& from,
                    std::size_t count_max,
                    std::function<void(result<std::vector<http::delayed_summary>>)> answer) override;
  void cancel_delayed(const std::string& vhost, const std::string& exchange,
                      const std::optional<delayed_id>& which,
                      std::function<void(result<std::uint64_t>)> answer) override;

private:
  // The exchange in which messages wait, or why it cannot be asked.
  [[nodiscard]] result<std::shared_ptr<queue_port>> exchange_port_of(const std::string& vhost,
                                                                     const std::string& exchange) const;

  std::function<void(const http::audit_entry&)> audit_;
  std::atomic<broker*> broker_ = nullptr;  // null while the store is read
};

}  // namespace posthorn
