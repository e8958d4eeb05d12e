"""The values of routing: advertised routes, shared subnets, exit nodes and the policy for them."""
