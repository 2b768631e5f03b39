#include "node/admin_token.hpp"

#include "base/answer_field.hpp"
#include "base/json_parse.hpp"

#include <fcntl.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>
#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <boost/json/serialize.hpp>

#include <algorithm>
#include <array>
#include <cerrno>
#include <string_view>
#include <system_error>
#include <utility>

namespace posthorn {
namespace {

constexpr std::size_t socket_name_size_max = 64, token_file_size_max = 16384;

error token_failure(const std::string& what) {
  return refused("cannot " + what + ": " + std::generic_category().message(errno));
}

result<std::string> random_hex_digits(std::size_t count) {
  std::string out(count, '\0');
  if (std::cmp_not_equal(::getrandom(out.data(), count, 0), count)) return token_failure("get random bytes");
  for (auto& c : out) c = "0123456789abcdef"[static_cast<unsigned char>(c) & 15U];
  return out;
}

std::string token_as_json(const admin_token& token) {
  boost::json::array listeners;
  for (const auto& one : token.listeners)
    listeners.push_back(
        boost::json::object{{"address", one.address}, {"port", one.port}, {"tls", one.is_tls}});
  return boost::json::serialize(boost::json::object{
             {"socket", token.socket}, {"token", token.secret}, {"listeners", std::move(listeners)}}) +
         '\n';
}

// The group gets the token only if it can reach and read the store. If this fails, the file stays private to the node's user.
void share_with_group_of_store(int file, const std::filesystem::path& directory) {
  struct stat folder {
  }, store{};
  if (::stat(directory.c_str(), &folder) != 0 || (folder.st_mode & S_IXGRP) == 0) return;
  if (::stat((directory / "data.mdb").c_str(), &store) != 0 || (store.st_mode & S_IRGRP) == 0) return;
  if (::fchown(file, static_cast<uid_t>(-1), store.st_gid) == 0) ::fchmod(file, S_IRUSR | S_IWUSR | S_IRGRP);
}

}  // namespace

result<admin_token> new_admin_token() {
  const auto name = random_hex_digits(16);
  if (!name) return name.error();
  auto secret = random_hex_digits(admin_token::secret_size);
  if (!secret) return secret.error();
  return admin_token{.socket = "posthorn-" + *name, .secret = std::move(*secret), .listeners = {}};
}

result<void> write_admin_token(const std::filesystem::path& directory, const admin_token& token) {
  const auto name = (directory / admin_token::file_name).string(), draft = name + ".new";
  ::unlink(draft.c_str());
  const int file = ::open(draft.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, S_IRUSR | S_IWUSR);
  if (file < 0) return token_failure("write " + name);
  share_with_group_of_store(file, directory);
  // The file needs no sync: the token is worthless after a power cut.
  const auto text = token_as_json(token);
  result<void> out;
  if (std::cmp_not_equal(::write(file, text.data(), text.size()), text.size()) ||
      ::rename(draft.c_str(), name.c_str()) != 0) {
    out = token_failure("write " + name);
    ::unlink(draft.c_str());
  }
  ::close(file);
  return out;
}

std::optional<admin_token> read_admin_token(const std::filesystem::path& directory) {
  const int file = ::open((directory / admin_token::file_name).c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK);
  if (file < 0) return std::nullopt;
  struct stat about {};
  std::array<char, token_file_size_max> text{};
  const auto size = ::fstat(file, &about) == 0 ? ::read(file, text.data(), text.size()) : -1;
  ::close(file);
  if (size <= 0) return std::nullopt;
  const auto fields = parse_json({text.data(), static_cast<std::size_t>(size)}).value;
  admin_token out{text_at(fields, "socket"), text_at(fields, "token"), {}, about.st_uid};
  if (out.socket.empty() || out.socket.size() > socket_name_size_max ||
      out.secret.size() != admin_token::secret_size)
    return std::nullopt;
  for (const auto& one : items_at(fields, "listeners")) {
    out.listeners.push_back({text_at(one, "address"), static_cast<std::uint16_t>(number_at(one, "port")),
                             part(one, "tls") == true});
  }
  return out;
}

std::optional<int> connect_to_admin_socket(const admin_token& token) {
  expects(token.socket.size() <= socket_name_size_max, "the name fits a socket address");
  const int connection = ::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
  if (connection < 0) return std::nullopt;
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  std::copy(token.socket.begin(), token.socket.end(), &address.sun_path[1]);
  const auto address_size = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + 1 + token.socket.size());
  ucred peer{};
  socklen_t peer_size = sizeof peer;
  if (::connect(connection, reinterpret_cast<const sockaddr*>(&address), address_size) == 0 &&
      ::getsockopt(connection, SOL_SOCKET, SO_PEERCRED, &peer, &peer_size) == 0 && peer.uid == token.owner)
    return connection;
  ::close(connection);
  return std::nullopt;
}

}  // namespace posthorn
