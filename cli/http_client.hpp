// One question to a node's management API, with a deadline.
//
// Threads   each call does its work on the calling thread, and is over when it returns.
#pragma once

#include "base/result.hpp"
#include "net/http/query.hpp"

#include <boost/json/array.hpp>
#include <boost/json/value.hpp>

#include <chrono>
#include <optional>
#include <string>
#include <string_view>

namespace posthorn {

struct admin_token;

struct node_access {
  std::string url = "http://127.0.0.1:15672";
  std::string user = "guest";
  std::string password = "guest";
  // These are for https: files in PEM.
  std::string ca{};           // who vouches for the node; empty: whom the system trusts
  std::string certificate{};  // shown to the node, with its key
  std::string key{};
  // If this directory's node listens at `url`, requests go to its admin socket instead, without a user.
  std::string data_dir{};
  bool follows_data_dir = false;  // the directory's node is meant, whatever `url` says
  bool is_url_default = false;    // if nothing listens at `url`, the directory's node is meant
  // From --timeout. It replaces the timeout of each request.
  std::optional<std::chrono::seconds> timeout{};
  std::string bearer_token{};  // If not empty, it is sent instead of the user and the password.
};

// Returns true if the URL leads to the node that wrote the token.
[[nodiscard]] bool is_url_of(const admin_token& token, std::string_view url);
[[nodiscard]] bool is_url_of_this_machine(std::string_view url);

struct http_answer {
  unsigned status = 0;
  std::string body;
  std::string warnings{};  // the texts of headers Warning, with semicolons between them
};

// Any answer is an answer, whatever its status. `unreachable` when there is none, `refused` when the URL is none.
[[nodiscard]] result<http_answer> http_get(const node_access& access, std::string_view path,
                                           std::chrono::milliseconds timeout = std::chrono::seconds{5});

// The body of an answer with status 200; the other statuses as errors that say what to do.
[[nodiscard]] result<std::string> http_get_ok(const node_access& access, std::string_view path,
                                              std::chrono::milliseconds timeout = std::chrono::seconds{5});

// The same, read as JSON, or as a list of it; `refused` when it is none.
[[nodiscard]] result<boost::json::value> http_get_json(const node_access& access, std::string_view path);
[[nodiscard]] result<boost::json::array> http_get_list(const node_access& access, std::string_view path);

// An order, with an empty body. Nothing, when it was carried out; else an error that says what to do.
result<void> http_post_ok(const node_access& access, std::string_view path,
                          std::chrono::milliseconds timeout = std::chrono::seconds{5});

struct http_order {
  std::string method, path;
  std::string body{};            // JSON, or nothing
  std::string reason{};          // for the header X-Reason
  bool is_fine_without = false;  // 404 is an answer, and no error
  std::string idempotency_key{};
};
// Its answer, when it was carried out; else an error that says what to do.
result<http_answer> http_order_ok(const node_access& access, const http_order& order,
                                  std::chrono::milliseconds timeout = std::chrono::seconds{30});
// The same, but the error is `overloaded` for 503 and 504, so that the caller can repeat the request.
result<http_answer> http_order_or_overload(const node_access& access, const http_order& order,
                                           std::chrono::milliseconds timeout);

using http::percent_encoded;

}  // namespace posthorn
