// A line of the table of routes (management/api/routes.cpp), and how a request finds its line.
//
//   pattern                  fits
//   /api/vhosts/{vhost}      /api/vhosts/%2F, and the handler gets vhost = "/"
//   /api/alarms/{alarm+}/…   the same, but the name may not be empty
//   /api/whoami/**           one further segment or more, which nobody looks at
//
// Threads   plain values.
#pragma once

#include "net/http/message.hpp"

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace posthorn::http {

struct call;

// Everybody who may call a path with one method or another; `permission.cpp` decides. A user who may not is told so before
// it hears whether a path or a method is there.
enum class who_may : std::uint8_t {
  anybody,    // without a login
  operators,  // `monitoring` reads, `administrator` changes; without a login, 404 and 405 are told all the same
  known_operators,     // the same, but without a login nothing is told
  scrapers,            // anybody on this machine or on the listener for metrics; otherwise like `operators`
  any_tag,             // every user with a tag of the management interface
  any_tag_openly,      // the same; without a login, 404 and 405 are told all the same
  in_vhost,            // the same, where it may enter the virtual host that the path names; 404 elsewhere
  any_tag_reads,       // any tag reads what concerns it, `administrator` changes
  policymakers,        // the same reads; `policymaker` changes where it has permissions, and `administrator`
  policymakers_alone,  // those two; others do not read it, for addresses with passwords may stand there
  oneself,             // the user that the path names, and `administrator`
  administrators,      // `administrator`
  vhost_administrators,  // the same; 404, when the virtual host that the path names is not there
  applications,          // every user, also without a tag; the handler checks the permissions
};

// Something that answers a call: at once, or later on any thread.
class handler {
public:
  using at_once = response (*)(const call&);
  using later = void (*)(const call&, const responder&);

  constexpr handler(at_once f)
      : at_once_{f} {}                       // NOLINT(google-explicit-constructor): the table names functions
  constexpr handler(later f) : later_{f} {}  // NOLINT(google-explicit-constructor)

  void operator()(const call& asked, const responder& answer) const {
    if (later_ != nullptr) return later_(asked, answer);
    answer(at_once_(asked));
  }

private:
  at_once at_once_ = nullptr;
  later later_ = nullptr;
};

enum class body_rule : std::uint8_t {
  any,    // the handler reads it, or nobody does
  none,   // a request with a body is refused: its sender believes that somebody reads it
  large,  // it may be
  file,   // the same, for administrators; and it may come in a form
};

// Says where a call is answered in a cluster (management/api/placement.hpp).
enum class answered : std::uint8_t {
  here,          // by the node that is asked
  surveyed,      // the same, after the other nodes have told their figures
  home,          // by the node where the queue, exchange or actor lives that the call names
  home_or_here,  // the same; but here, if that node does not answer
  group_leader,  // by the leader of the group that the body names; repeated while that says 503
  named_node,    // by the node that the path or the body names
  everywhere,    // by all nodes; an answer other than 404 counts
  joined,        // by all nodes, whose lists become one
  shards,        // by the leaders of the shards that the prefix selects; like `home` if it selects none
  actor_leader,  // by the leader of the actor, or of the kind, that the path names; 503 while there is none
  described,     // by all nodes, whose OpenAPI documents become one
};

struct route {
  constexpr route(std::string_view verb, std::string_view path, who_may users, handler by,
                  body_rule rule = body_rule::any, answered place = answered::here)
      : method{verb}, pattern{path}, who{users}, run{by}, body{rule}, where{place} {}
  constexpr route(std::string_view verb, std::string_view path, who_may users, handler by, answered place)
      : route{verb, path, users, by, body_rule::any, place} {}

  std::string_view method;   // GET is HEAD, too; "*" is every method
  std::string_view pattern;  // of the path
  who_may who;
  handler run;
  body_rule body;
  answered where;
};

// The names of a pattern, each with the segment that the path has there.
using path_values = std::vector<std::pair<std::string_view, std::string>>;

struct route_match {
  const route* line = nullptr;  // null: the path or the method is not there
  std::string allowed{};        // the methods that the path has, if the asked one is not there: "GET, HEAD"
  who_may who = who_may::anybody;
  path_values values{};
};

// The first line whose pattern and method fit counts. `path` is split at its slashes and decoded.
[[nodiscard]] route_match find_route(std::span<const route> table, std::string_view method,
                                     std::span<const std::string> path);

}  // namespace posthorn::http
