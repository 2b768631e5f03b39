// Recognizes a request that a reverse proxy has forwarded. If the proxy runs on this machine, such a request arrives
// from loopback. It must not count as local, whatever client its headers name.
//
// Threads   pure functions.
#pragma once

#include <boost/beast/http/fields.hpp>

namespace posthorn::http {

[[nodiscard]] bool has_forwarding_header(const boost::beast::http::fields& headers);

}  // namespace posthorn::http
