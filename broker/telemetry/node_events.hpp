// The store keeps node-wide events next to those of actors: starts and stops, alarms, rejected logins,
// changed settings and users' commands. Their `place` never begins with '/', unlike the path of an actor.
//
// Threads   any; only `keep_start` and `leave_last_error` touch the disk.
// Limits    see broker/journal/event_digest.hpp.
#pragma once

#include <filesystem>
#include <string>
#include <string_view>

namespace posthorn {

struct node_context;

// Each kind has a budget for each `source`, so that a flood from one user does not hide the events of
// another.
void keep_event(node_context& node, std::string_view kind, std::string_view place, std::string_view reason,
                std::string_view source = {});
// An unknown user name is left out of the event: it may be a password that was typed into the wrong field.
void keep_refused_login(node_context& node, std::string_view protocol, std::string_view user,
                        std::string_view address);
// Records the start event, which says how the previous run ended.
void keep_start(node_context& node, const std::filesystem::path& data_directory);
// A node that cannot trust its store leaves the reason in a file beside it, for `keep_start`.
void leave_last_error(const std::filesystem::path& data_directory, const std::string& what);

}  // namespace posthorn
