# The public API: headers over the layers below. A program includes <posthorn/node.hpp>.
posthorn_api_dep = declare_dependency(include_directories: root_inc,
  dependencies: [management_dep, client_dep, capnp_dep, capnp_json_dep])
