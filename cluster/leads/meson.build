# The journals, ports and outboxes of the groups that a node leads.
cluster_leads = static_library('cluster_leads', 'journal_outboxes.cpp', 'lead_journal.cpp', 'node_leads.cpp',
  include_directories: root_inc, dependencies: [actors_dep] + cluster_parts)
cluster_leads_dep = declare_dependency(link_with: cluster_leads, dependencies: actors_dep)
cluster_parts += cluster_leads_dep
