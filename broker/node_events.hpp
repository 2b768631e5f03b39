// The store keeps events of the node as a whole beside those of its actors: starts and stops, alarms, refused logins, changed
// settings, and the orders of users. Their place never begins with '/', as the path of an actor does.
//
// Threads   any; only `keep_start` and `leave_last_error` touch the disk.
// Limits    see broker/journal/event_digest.hpp.
#pragma once

#include <filesystem>
#include <string>
#include <string_view>

namespace posthorn {

struct node_context;

// Each kind has a budget for each `source`, so that one user's storm does not hide what another one does.
void keep_event(node_context& node, std::string_view kind, std::string_view place, std::string_view reason,
                std::string_view source = {});
// A name that no user has stays out of the event: it may be a password that was typed into the wrong field.
void keep_refused_login(node_context& node, std::string_view protocol, std::string_view user,
                        std::string_view address);
// The event says how the run before this one has ended.
void keep_start(node_context& node, const std::filesystem::path& data_directory);
// A node that cannot trust its store leaves the reason in a file beside it, for `keep_start`.
void leave_last_error(const std::filesystem::path& data_directory, const std::string& what);

}  // namespace posthorn
