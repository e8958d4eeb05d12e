"""Reports on DNS: the records for `name list`, the members' FQDNs, and names that do not resolve on this host."""
