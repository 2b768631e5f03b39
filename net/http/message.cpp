#include "net/http/message.hpp"

#include "base/json_text.hpp"

#include <boost/beast/http/status.hpp>
#include <boost/json/object.hpp>

namespace posthorn::http {

namespace {

std::string_view code_of(unsigned status) {
  switch (status) {
    case 400: return "bad_request";
    case 401: return "not_authorised";
    case 404: return "Object Not Found";
    case 412: return "precondition_failed";
    default: break;
  }
  const auto name = boost::beast::http::obsolete_reason(static_cast<boost::beast::http::status>(status));
  return {name.data(), name.size()};
}

}  // namespace

response error_response(unsigned status, std::string_view reason, std::string_view code) {
  const auto string_of = [](std::string_view text) { return boost::json::string(text.data(), text.size()); };
  const boost::json::object body{{"error", string_of(code.empty() ? code_of(status) : code)},
                                 {"reason", string_of(reason)}};
  return {status, "application/json", json_text(body), {}};
}

response error_response(const error& failure, unsigned when_overloaded) {
  switch (failure.code) {
    case errc::refused: return error_response(400, failure.text);
    case errc::unreachable: return error_response(404, failure.text);
    case errc::overloaded: return error_response(when_overloaded, failure.text);
    case errc::corrupted: break;
  }
  return error_response(500, failure.text);
}

response wrong_method(std::string_view allowed, std::string_view told) {
  const auto* const verb = allowed == "POST" ? " is" : " are";
  auto out = error_response(405, "only " + std::string{told} + verb + " possible here");
  out.headers.emplace_back("Allow", allowed);
  return out;
}

}  // namespace posthorn::http
