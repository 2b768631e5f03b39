#include "broker/auth/ldap_connection.hpp"
#include "base/pem_file.hpp"
#include "net/system_ca_bundle.hpp"

#include <fcntl.h>
#include <ldap.h>
#include <openldap.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <cstdlib>

// Releases the reference that LDAP_OPT_X_TLS_CTX returns. libldap exports it, but installs no header for it.
extern "C" void ldap_pvt_tls_ctx_free(void* context);

namespace posthorn {
namespace {

// A server's own message is left out, because it may repeat what was sent.
error ldap_failure(const std::string& step, int code, errc if_rejected) {
  const bool has_failed =
      (code < 0 && code != LDAP_FILTER_ERROR) || code == LDAP_BUSY || code == LDAP_UNAVAILABLE;
  return {has_failed ? errc::unreachable : if_rejected, step + " failed: " + ldap_err2string(code)};
}

std::string take_ldap_string(char* text) {
  const std::unique_ptr<char, decltype(&ldap_memfree)> owned{text, &ldap_memfree};
  return text == nullptr ? "" : text;
}

// libldap initializes itself at its first call, which must not happen on two threads at once.
void initialize_libldap() {
  static std::once_flag once;
  std::call_once(once, [] {
    int ignored = 0;
    ldap_get_option(nullptr, LDAP_OPT_PROTOCOL_VERSION, &ignored);
  });
}

// With GnuTLS, libldap 2.5 ignores the minimum version, and a priority string leaks 8 KiB for each connection.
result<void> check_ldap_tls_version(LDAP* handle) {
  char* name = nullptr;
  ldap_get_option(handle, LDAP_OPT_X_TLS_VERSION, &name);
  const auto version = take_ldap_string(name);
  if (version.ends_with("1.2") || version.ends_with("1.3")) return {};
  return error{errc::unreachable, "the server uses " + version + ": enable TLS 1.2 or 1.3 there"};
}

bool set_ldap_number(LDAP* handle, int option, int value) {
  return ldap_set_option(handle, option, &value) == LDAP_OPT_SUCCESS;
}

bool set_ldap_string(LDAP* handle, int option, const std::string& value) {
  return value.empty() || ldap_set_option(handle, option, value.c_str()) == LDAP_OPT_SUCCESS;
}

bool set_ldap_protocol(LDAP* handle) {
  Sockbuf* buffer = nullptr;
  ber_len_t response_size_max = 64U << 10U;
  return set_ldap_number(handle, LDAP_OPT_PROTOCOL_VERSION, LDAP_VERSION3) &&
         set_ldap_number(handle, LDAP_OPT_DEREF, LDAP_DEREF_NEVER) &&
         ldap_set_option(handle, LDAP_OPT_REFERRALS, LDAP_OPT_OFF) == LDAP_OPT_SUCCESS &&
         ldap_set_option(handle, LDAP_OPT_RESTART, LDAP_OPT_ON) == LDAP_OPT_SUCCESS &&
         ldap_get_option(handle, LDAP_OPT_SOCKBUF, &buffer) == LDAP_OPT_SUCCESS &&
         ber_sockbuf_ctrl(buffer, LBER_SB_OPT_SET_MAX_INCOMING, &response_size_max) == 1;
}

// The result changes when the file is written or replaced.
std::string pem_file_version(const std::string& path) {
  struct stat file {};
  if (::stat(path.c_str(), &file) != 0) return ";";
  return std::to_string(file.st_ino) + ' ' + std::to_string(file.st_size) + ' ' +
         std::to_string(file.st_ctim.tv_sec) + ' ' + std::to_string(file.st_ctim.tv_nsec) + ';';
}

result<void> start_ldap_tls(LDAP* handle, const ldap_settings& given, const ldap_server& server,
                            socket_watchdog::deadline until, ldap_tls_cache& tls) {
  if (!tls.apply(handle, given))
    return error{errc::unreachable, "cannot load the PEM files in auth.ldap.ca_file, certificate and key"};
  const int code = server.is_ldaps ? ldap_install_tls(handle) : ldap_start_tls_s(handle, nullptr, nullptr);
  if (code == LDAP_SUCCESS) return check_ldap_tls_version(handle);
  if (code > 0)
    return error{errc::unreachable, "the server does not offer StartTLS: enable it there, or use ldaps://"};
  std::string text = "the TLS handshake failed";
  if (std::chrono::steady_clock::now() < until)
    text += ": the server needs a valid certificate for " + server.host + " from a CA in auth.ldap.ca_file";
  return error{errc::unreachable, std::move(text)};
}

}  // namespace

// libldap's global context is not used, so ldap.conf and LDAPTLS_REQCERT cannot weaken the checks.
bool ldap_tls_cache::apply(::ldap* handle, const ldap_settings& given) {
  // A TLS context of libldap trusts no CA by default.
  const auto ca_file = given.ca_file.empty() ? net::system_ca_bundle() : given.ca_file;
  auto versions =
      pem_file_version(ca_file) + pem_file_version(given.certificate) + pem_file_version(given.key);
  static std::mutex loading;  // It is static because libldap initializes its TLS library without a lock.
  const std::lock_guard lock{loading};
  if (!set_ldap_number(handle, LDAP_OPT_X_TLS_REQUIRE_CERT, LDAP_OPT_X_TLS_HARD) ||
      !set_ldap_number(handle, LDAP_OPT_X_TLS_REQUIRE_SAN, LDAP_OPT_X_TLS_TRY) ||
      !set_ldap_number(handle, LDAP_OPT_X_TLS_PROTOCOL_MIN, LDAP_OPT_X_TLS_PROTOCOL_TLS1_2))
    return false;
  if (context_ && versions == file_versions_)
    return ldap_set_option(handle, LDAP_OPT_X_TLS_CTX, context_.get()) == LDAP_OPT_SUCCESS;
  void* loaded = nullptr;
  const pem_file ca{ca_file}, certificate{given.certificate}, key{given.key};
  if (!set_ldap_string(handle, LDAP_OPT_X_TLS_CACERTFILE, ca.c_str()) ||
      !set_ldap_string(handle, LDAP_OPT_X_TLS_CERTFILE, certificate.c_str()) ||
      !set_ldap_string(handle, LDAP_OPT_X_TLS_KEYFILE, key.c_str()) ||
      !set_ldap_number(handle, LDAP_OPT_X_TLS_NEWCTX, 0) ||
      ldap_get_option(handle, LDAP_OPT_X_TLS_CTX, &loaded) != LDAP_OPT_SUCCESS)
    return false;
  context_.reset(loaded, &ldap_pvt_tls_ctx_free);
  file_versions_ = std::move(versions);
  return true;
}

void ldap_connection::unbinder::operator()(::ldap* handle) const noexcept {
  ldap_unbind_ext(handle, nullptr, nullptr);
}

result<ldap_connection> ldap_connection::open(const ldap_settings& settings, const ldap_server& server,
                                              socket_watchdog& watchdog, socket_watchdog::deadline until,
                                              ldap_tls_cache* shared_tls) {
  initialize_libldap();
  auto connected = watchdog.connect(server.host, server.port, until);
  if (!connected) return connected.error();
  ldap_connection out;
  out.socket_ = std::move(*connected);
  const int duplicate = ::fcntl(out.socket_->descriptor(), F_DUPFD_CLOEXEC, 0);
  if (duplicate < 0) return overloaded("the node has too many open files");
  LDAP* handle = nullptr;
  if (const int code = ldap_init_fd(duplicate, LDAP_PROTO_TCP, server.url.c_str(), &handle);
      code != LDAP_SUCCESS) {
    ::close(duplicate);
    return ldap_failure("connecting", code, errc::unreachable);
  }
  out.handle_.reset(handle);
  if (!set_ldap_protocol(handle)) return error{errc::unreachable, "libldap has rejected an option"};
  if (server.is_ldaps || settings.starttls) {
    ldap_tls_cache own_tls;
    auto& tls = shared_tls != nullptr ? *shared_tls : own_tls;
    if (const auto secured = start_ldap_tls(handle, settings, server, until, tls); !secured)
      return secured.error();
  }
  return {std::move(out)};
}

result<void> ldap_connection::bind(const std::string& name, std::string_view password) {
  if (name.empty() || !is_ldap_password(password))
    return refused("a bind needs a name, and a password of 1 to 1024 bytes");
  berval credentials{password.size(), const_cast<char*>(password.data())};
  const int code = ldap_sasl_bind_s(handle_.get(), name.c_str(), LDAP_SASL_SIMPLE, &credentials, nullptr,
                                    nullptr, nullptr);
  if (code != LDAP_SUCCESS) return ldap_failure("the bind", code, errc::refused);
  return {};
}

result<std::vector<std::string>> ldap_connection::search(const std::string& base, scope depth,
                                                         const std::string& filter) {
  const auto id = begin_search(base, depth, filter);
  if (!id) return id.error();
  return end_search(*id);
}

result<int> ldap_connection::begin_search(const std::string& base, scope depth, const std::string& filter) {
  constexpr std::array scopes{LDAP_SCOPE_BASE, LDAP_SCOPE_ONELEVEL, LDAP_SCOPE_SUBTREE};
  std::string none = LDAP_NO_ATTRS;
  std::array<char*, 2> attributes{none.data(), nullptr};
  int id = 0;
  const int code =
      ldap_search_ext(handle_.get(), base.c_str(), scopes.at(static_cast<std::size_t>(depth)), filter.c_str(),
                      attributes.data(), 0, nullptr, nullptr, nullptr, static_cast<int>(entries_max), &id);
  if (code != LDAP_SUCCESS) return ldap_failure("a search", code, errc::overloaded);
  return id;
}

result<std::vector<std::string>> ldap_connection::end_search(int id) {
  std::vector<std::string> found;
  while (found.size() <= entries_max) {
    LDAPMessage* next = nullptr;
    const int type = ldap_result(handle_.get(), id, LDAP_MSG_ONE, nullptr, &next);
    const std::unique_ptr<LDAPMessage, decltype(&ldap_msgfree)> owned{next, &ldap_msgfree};
    if (type <= 0) return ldap_failure("a search", LDAP_SERVER_DOWN, errc::unreachable);
    if (type == LDAP_RES_SEARCH_ENTRY) found.push_back(take_ldap_string(ldap_get_dn(handle_.get(), next)));
    if (type != LDAP_RES_SEARCH_RESULT) continue;
    int code = LDAP_DECODING_ERROR;
    ldap_parse_result(handle_.get(), next, &code, nullptr, nullptr, nullptr, nullptr, 0);
    if (code == LDAP_SUCCESS) return found;
    if (code == LDAP_NO_SUCH_OBJECT || code == LDAP_REFERRAL || code == LDAP_INVALID_DN_SYNTAX)
      return std::vector<std::string>{};
    return ldap_failure("a search", code, errc::overloaded);
  }
  return ldap_failure("a search", LDAP_SIZELIMIT_EXCEEDED, errc::overloaded);
}

}  // namespace posthorn
