# The library's typed face: headers over the actors. A program includes <posthorn/node.hpp>.
posthorn_api_dep = declare_dependency(include_directories: root_inc,
  dependencies: [gateway_dep, cluster_dep, actors_dep, capnp_dep, capnp_json_dep])
