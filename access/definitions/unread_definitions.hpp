// The parts of files of definitions that mean nothing here: entries, in lists by the name of their section, and whole
// sections. They are kept as they came, so that an export has them again. Nothing of them is read but the names by which an
// entry is known in its list.
//
// Threads   pure functions.
#pragma once

#include <boost/json/object.hpp>
#include <boost/json/value.hpp>

#include <cstddef>
#include <functional>
#include <string_view>

namespace posthorn {

// Octets of JSON that are kept in all.
inline constexpr std::size_t unread_size_max = std::size_t{1} << 20;

// Appends the entry to its section.
void add_unread(boost::json::object& to, std::string_view section, boost::json::value entry);

// Adds the entries of `from` to `into`, where they replace those of the same names. False: there is no room for all of them,
// and nothing has changed.
[[nodiscard]] bool merge_unread(boost::json::object& into, const boost::json::object& from);

// Removes the entries that are chosen; says whether there was one.
using unread_choice = std::function<bool(std::string_view section, const boost::json::object& entry)>;
bool forget_unread(boost::json::object& in, const unread_choice& chosen);

// Adds it to an export, but for entries of whose name there is one that is understood.
void export_unread(const boost::json::object& from, boost::json::object& to);

}  // namespace posthorn
