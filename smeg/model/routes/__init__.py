"""Defines the values of routing: routes between meshes, shared subnets, exit nodes, and the policy for them."""
