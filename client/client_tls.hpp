// The client's side of TLS, for an amqp_client. The broker's certificate is always verified, and has to name the host.
//
// Threads   whoever uses such a connection has SIGPIPE blocked, because OpenSSL writes to the socket without MSG_NOSIGNAL.
// Errors    name a file and its fault, and never show its content.
#pragma once

#include "client/amqp_client.hpp"
#include "client/light_settings.hpp"

namespace posthorn {

// Reads the files. What is returned belongs into `amqp_address::cover`.
// Errors name a file's setting with the prefix: "tls.ca", or "--ca".
[[nodiscard]] result<socket_cover::maker> load_client_tls(const light_tls& files,
                                                          const std::string& setting_prefix = "tls.");

}  // namespace posthorn
