"""Reports on the access rules (ACL) of a mesh, and evaluates them for `why SOURCE DESTINATION`."""
