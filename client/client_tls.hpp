// Client-side TLS for an amqp_client. The broker's certificate is always verified, and must match the host
// name.
//
// Threads   a thread that uses such a connection must block SIGPIPE, because OpenSSL writes to the socket
//           without MSG_NOSIGNAL.
// Errors    name the file and what is wrong with it, and never show its content.
#pragma once

#include "client/amqp_client.hpp"
#include "client/light_settings.hpp"

namespace posthorn {

// Reads the files. Store the result in `amqp_address::cover`.
// Errors name a file's setting with the prefix: "tls.ca", or "--ca".
[[nodiscard]] result<socket_cover::maker> load_client_tls(const light_tls& files,
                                                          const std::string& setting_prefix = "tls.");

}  // namespace posthorn
