#include "broker/auth/ldap_backend.hpp"

#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>
#include <catch2/catch_test_macros.hpp>

#include <atomic>

using namespace posthorn;

TEST_CASE("the LDAP queue is bounded, keeps space for other addresses, and does not delay the stop",
          "[ldap]") {
  const int silent = ::socket(AF_INET, SOCK_STREAM, 0);
  sockaddr_in at{.sin_family = AF_INET, .sin_port = 0, .sin_addr = {htonl(INADDR_LOOPBACK)}, .sin_zero = {}};
  socklen_t size = sizeof at;
  REQUIRE(::bind(silent, reinterpret_cast<sockaddr*>(&at), size) == 0);
  REQUIRE(::getsockname(silent, reinterpret_cast<sockaddr*>(&at), &size) == 0);
  REQUIRE(::listen(silent, 8) == 0);
  std::atomic<int> rejected = 0;
  const auto count = [&rejected](const auth_result& given) {
    if (given.verdict == auth_verdict::unavailable) ++rejected;
  };
  const auto backend =
      make_ldap_backend({.servers = {"ldap://127.0.0.1:" + std::to_string(ntohs(at.sin_port))},
                         .starttls = false,
                         .user_base = "dc=org",
                         .timeout = std::chrono::hours{1},
                         .threads = 1},
                        {})
          .value();
  backend->authorize("a", {"busy"}, count);
  // The probe and the only worker have connected, and wait for a response.
  const std::array accepted{::accept(silent, nullptr, nullptr), ::accept(silent, nullptr, nullptr)};
  for (int i = 0; i < 1005; ++i) backend->authorize("a", {"busy"}, count);
  backend->authorize("a", {"other"}, count);
  CHECK(rejected == 5);
  backend->stop();
  CHECK(rejected == 6);
  for (const int descriptor : {silent, accepted[0], accepted[1]}) ::close(descriptor);
}
