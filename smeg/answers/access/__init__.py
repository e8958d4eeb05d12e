"""The answers about the access rules (ACL) of a mesh, and the answer of `why SOURCE DESTINATION`."""
